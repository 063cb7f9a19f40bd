//! [`WithTextError`]: a message whose error has no serde, and travels as text.

use std::{any::Any, error::Error, fmt, panic::AssertUnwindSafe};

use actix::Message;
use chinwag_protocol::value::Text;
use futures_util::FutureExt as _;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    definition::Offer,
    method::LocalAddress,
    receiver::{Accepts, Erased, Instance},
};
use crate::delivery::Sent;

/// The most causes of one error. A guess: more than programs nest, and few enough for a chain that is a circle.
const MAX_CAUSES: usize = 32;

/// The text of an error, and those of its causes.
///
/// `{}` shows the error, and `{:#}` its causes, too. As a value, it is `{message, causes}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WrittenError", into = "WrittenError")]
pub struct TextError {
    message: String,
    source: Option<Box<TextError>>,
}

#[derive(Serialize, Deserialize)]
struct WrittenError {
    message: String,
    #[serde(default)]
    causes: Vec<String>,
}

impl TextError {
    /// Takes the texts of an error, such as an `io::Error`, an `anyhow::Error` or a string.
    pub fn new(error: impl Into<Box<dyn Error + Send + Sync>>) -> TextError {
        WrittenError::of(&*error.into()).into()
    }
}

impl WrittenError {
    fn of(error: &dyn Error) -> WrittenError {
        let causes = std::iter::successors(error.source(), |&cause| cause.source()).take(MAX_CAUSES);
        WrittenError { message: error.to_string(), causes: causes.map(ToString::to_string).collect() }
    }
}

impl From<TextError> for WrittenError {
    fn from(error: TextError) -> WrittenError {
        WrittenError::of(&error)
    }
}

impl From<WrittenError> for TextError {
    fn from(written: WrittenError) -> TextError {
        let causes = written.causes.into_iter().take(MAX_CAUSES);
        let source = causes.rfold(None, |source, message| Some(Box::new(TextError { message, source })));
        TextError { message: written.message, source }
    }
}

impl fmt::Display for TextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        match &self.source {
            Some(source) if f.alternate() => write!(f, ": {source:#}"),
            _ => Ok(()),
        }
    }
}

impl Error for TextError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(self.source.as_deref()?)
    }
}

/// A message that can reach another node but for the error in its `Result`. No type needs to implement this trait itself.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot reach an actor of another node, even with its error as text",
    note = "its result must be a `Result`, and the message and the value in `Ok` must derive `Serialize` and `Deserialize`"
)]
pub trait FallibleMessage: Message<Result: Send> + Serialize + DeserializeOwned + Send + 'static {
    /// The value in `Ok`.
    type Value: Serialize + DeserializeOwned + Send + 'static;
    /// The error.
    type Error;

    #[doc(hidden)]
    fn as_result(result: Self::Result) -> Result<Self::Value, Self::Error>;
}

#[diagnostic::do_not_recommend]
impl<M, T, E> FallibleMessage for M
where
    M: Message<Result = Result<T, E>> + Serialize + DeserializeOwned + Send + 'static,
    T: Serialize + DeserializeOwned + Send + 'static,
    E: Send + 'static,
{
    type Value = T;
    type Error = E;

    fn as_result(result: Result<T, E>) -> Result<T, E> {
        result
    }
}

/// A message whose error comes back as a [`TextError`]. Only its senders use this type: the actor and its handler stay as they are.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::{Actor, Context, Handler, Message};
/// use chinwag::{Offer, WithTextError};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Message, Serialize, Deserialize)]
/// #[rtype(result = "std::io::Result<u32>")]
/// struct Load;
///
/// struct Disk;
/// impl Actor for Disk { type Context = Context<Disk>; }
/// impl Handler<Load> for Disk {
///     type Result = std::io::Result<u32>;
///     fn handle(&mut self, _: Load, _: &mut Context<Disk>) -> Self::Result { Err(std::io::Error::other("no disk")) }
/// }
/// # chinwag_actors::example::run(async |node, shop| {
/// node.offer(Offer::new("disk", Disk.start()).handles_with_text_error::<Load>("load")).await?;
/// let loaded = shop.actor("disk", "load").any().send(WithTextError(Load)).await?;
/// assert_eq!(loaded.unwrap_err().to_string(), "no disk");
/// # Ok(()) });
/// ```
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WithTextError<M>(pub M);

impl<M: FallibleMessage> Message for WithTextError<M> {
    type Result = Result<M::Value, TextError>;
}

impl<M> From<M> for WithTextError<M> {
    fn from(message: M) -> WithTextError<M> {
        WithTextError(message)
    }
}

impl<I: Instance> Offer<I> {
    /// Adds a type of message whose error has no serde. Other nodes send it as [`WithTextError`].
    pub fn handles_with_text_error<M>(self, method: impl Into<Text>) -> Offer<I>
    where
        M: FallibleMessage<Error: Into<Box<dyn Error + Send + Sync>>>,
        I: Accepts<M>,
    {
        self.handles_with_text_error_by::<M>(method, TextError::new)
    }

    /// Adds a type of message with any error. `describe` converts the error, such as `|why| TextError::new(format!("{why:?}"))`.
    pub fn handles_with_text_error_by<M: FallibleMessage>(
        self,
        method: impl Into<Text>,
        describe: fn(M::Error) -> TextError,
    ) -> Offer<I>
    where
        I: Accepts<M>,
    {
        let send = move |address: &dyn Any, WithTextError::<M>(message)| {
            let sent = Erased::<I>::address_in(address)?.send_to_mailbox(message)?;
            let result = sent.map(move |result| Some(M::as_result(result?).map_err(describe)));
            // the code that describes an error is the application's, and may panic
            Some(Sent::of_future(Box::pin(AssertUnwindSafe(result).catch_unwind().map(|result| result.ok()?))))
        };
        self.add(method, move |_, name| LocalAddress::<WithTextError<M>>::Plain(Box::new(send), None).into_method(name))
    }
}
