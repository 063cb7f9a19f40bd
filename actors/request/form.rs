//! [`Form`]: how a call has its first argument, and wants its answer.

use chinwag_protocol::{call::Answer, packed::Packed};

use super::{Invoke, Request, Response};

/// The form of a call: [`ValueForm`] from HTTP and JavaScript, or a [`Packed`] message from a typed sender. The pipeline passes either on
/// unchanged, and the handler converts it once, to what it takes.
pub(crate) trait Form: Sized + 'static {
    type Answer: 'static;

    fn invoke(self, service: &dyn Invoke, request: Request) -> Response<Self::Answer>;

    /// Lets code that takes values answer the call.
    fn through_values(self, request: Request, invoke: impl FnOnce(Request) -> Response) -> Response<Self::Answer>;

    /// Whether an answer holds an error that the handler has returned.
    fn is_failure(answer: &Self::Answer) -> bool;
}

/// The arguments are those of the call.
pub(crate) struct ValueForm;

impl Form for ValueForm {
    type Answer = Answer;

    fn invoke(self, service: &dyn Invoke, request: Request) -> Response {
        service.invoke(request)
    }

    fn through_values(self, request: Request, invoke: impl FnOnce(Request) -> Response) -> Response {
        invoke(request)
    }

    fn is_failure(_: &Answer) -> bool {
        false
    }
}

impl Form for Packed {
    type Answer = Packed;

    fn invoke(self, service: &dyn Invoke, request: Request) -> Response<Packed> {
        service.invoke_packed(request, self)
    }

    fn through_values(self, request: Request, invoke: impl FnOnce(Request) -> Response) -> Response<Packed> {
        request.with_value(&self, invoke)
    }

    fn is_failure(answer: &Packed) -> bool {
        answer.is_error()
    }
}
