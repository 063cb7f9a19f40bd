//! An offered actor as a service: what the pipeline checks last, before it leaves a message to `delivery/`.

use std::{ops::Deref, sync::Arc};

use chinwag_protocol::{
    call::{Answer, Call, CallError, Performed},
    packed::Packed,
    value::Value,
};
use futures_util::FutureExt as _;

use crate::{
    cluster::offered::{Offered, Performer},
    delivery::{Name, Written, deliver_call, deliver_letters},
    request::{
        Invoke, Request, Response,
        letters::{Letters, Outcomes},
        span::Span,
    },
    runtime::errors::unknown_method,
    wiring::{node_wiring::NodeWiring, tags::check_tags},
};

/// An actor, and the wiring of its node, which a route owns and a single call borrows.
pub(crate) struct OfferedService<W> {
    pub offered: Arc<Offered>,
    pub wiring: W,
}

impl<W: Deref<Target = NodeWiring>> OfferedService<W> {
    /// Returns the method of a call and its index, unless the call is for members with other tags.
    fn method_for(&self, call: &Call) -> Result<(usize, &Performer), CallError> {
        let (index, method) =
            self.offered.method(&call.method).ok_or_else(|| unknown_method(&call.service, &call.method))?;
        if let Some(options) = call.arguments.get(1) {
            let name = Name { service: self.offered.name.clone(), method: method.name.clone() };
            check_tags(&self.wiring.me, &self.wiring.cluster.facts, &name, Some(options))?;
        }
        Ok((index, &method.performer))
    }

    /// Delivers the message of a call. `convert` turns the written result into the answer.
    fn deliver<T: 'static>(
        &self,
        method: usize,
        request: Request,
        packed: Option<Packed>,
        convert: fn(Written) -> T,
    ) -> Response<T> {
        let permit = match self.offered.enter(request.is_one_way) {
            Ok(permit) => permit,
            Err(why) => return Response::Now(Err(why)),
        };
        let outcome = deliver_call(&self.wiring.queues, self.offered.clone(), method, request, packed);
        Response::Later(Box::pin(outcome.map(move |outcome| {
            match &outcome {
                Err(why) if why.performed() == Performed::No => permit.refused(),
                _ => permit.answered(),
            }
            outcome.map(convert)
        })))
    }
}

impl<W: Deref<Target = NodeWiring>> Invoke for OfferedService<W> {
    fn invoke(&self, request: Request) -> Response {
        Span::of(&request.call).around(|| match self.method_for(&request.call) {
            Ok((index, Performer::Actor(_))) => self.deliver(index, request, None, |written| match written {
                Written::Answer(answer) => answer,
                Written::Nothing | Written::Packed(_) => Answer::Value(Value::Null),
            }),
            Ok((_, Performer::Function(function))) => function(request),
            Err(why) => Response::Now(Err(why)),
        })
    }

    fn invoke_packed(&self, request: Request, message: Packed) -> Response<Packed> {
        Span::of(&request.call).around(|| match self.method_for(&request.call) {
            Ok((index, Performer::Actor(_))) => self.deliver(index, request, Some(message), |written| match written {
                Written::Packed(answer) => answer,
                Written::Nothing | Written::Answer(_) => Packed::NOTHING,
            }),
            Ok((_, Performer::Function(function))) => request.with_value(&message, &**function),
            Err(why) => Response::Now(Err(why)),
        })
    }

    fn invoke_letters(&self, letters: Letters<'_>) -> Outcomes {
        match self.method_for(letters.call) {
            Ok((index, Performer::Actor(_))) => {
                deliver_letters(&self.wiring.queues, self.offered.clone(), index, letters)
            }
            _ => letters.one_by_one(|request, message| self.invoke_packed(request, message)),
        }
    }
}
