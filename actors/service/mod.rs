//! How a service is written in Rust: named methods over a state that an actor holds.
//!
//! ```
//! # use chinwag_actors::prelude as chinwag;
//! use chinwag::Service;
//!
//! let counter = Service::new("counter", |_| 0_u64)
//!     .method("count", |n: &mut u64, ()| { *n += 1; *n })
//!     .method("add", |n: &mut u64, (by,): (u64,)| { *n += by; *n });
//! assert_eq!(counter.name(), "counter");
//! ```
//!
//! A method gets its arguments in order, in a tuple that serde reads. A missing or mistyped argument is rejected with the
//! method, its position and the expected type. Surplus arguments are ignored, as JavaScript does.
//!
//! The methods of one service run one at a time, so the state needs no lock. An asynchronous method lets other methods run
//! while it waits, and therefore works on a copy of what it needs. A service that panics loses its state and starts again.
//!
//! If a node gets the definition as a *distributed* service, it runs an instance for every group, and [`Scope::gid`] says
//! for which. The built-in services of groups are written in the same way.

pub(crate) mod held;

use std::{
    any::Any,
    cell::RefCell,
    collections::BTreeMap,
    fmt,
    future::Future,
    net::SocketAddr,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    rc::Rc,
    sync::Arc,
};

use actix::{Actor, Context, Handler, Message};
use chinwag_protocol::{
    call::{Answer, CallContext, CallError, FromArguments, Reply, Rights, TraceParent},
    identity::Gid,
    value::{Text, Value},
};
use serde::Serialize;

use crate::{
    handle::{Group, NodeHandle},
    request::{Invoke, ReplyFuture, Request, Response, ready, span::Span},
    runtime::{
        application,
        departure::departing,
        errors::{crashed, unknown_method},
        supervise::{Deliver as _, Supervised},
    },
    wiring::{caller::Caller, messages::Install},
};

/// The context of a method: its node, its group, and the call that it answers. Calls that the method makes through the scope
/// inherit the deadline of that call.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::{CallError, Scope, Service};
/// let census = Service::new("census", |_| ()).async_method("size", |_: &mut (), scope: Scope, ()| async move {
///     let members = scope.node().group("all").members().await?;
///     Ok::<_, CallError>(members.len() as u64)
/// });
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// # node.install(census).await?;
/// # assert_eq!(node.call("local".parse()?, "census", "size", ()).await?.into_value(), 1.into());
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Debug)]
pub struct Scope {
    node: NodeHandle,
    gid: Gid,
}

impl Scope {
    pub(crate) fn new(node: NodeHandle, gid: Gid) -> Scope {
        Scope { node, gid }
    }

    fn answering(&self, request: &Request) -> Scope {
        Scope { node: self.node.on_behalf_of(request.origin()), gid: self.gid.clone() }
    }

    /// The node that the service runs on.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{Scope, Service};
    /// // the state starts with the node's identifier
    /// let named = Service::new("named", |scope: &Scope| scope.node().sid().to_string());
    /// # let _ = named.method("get", |sid: &mut String, ()| sid.clone());
    /// ```
    pub fn node(&self) -> &NodeHandle {
        &self.node
    }

    /// The name of the group that the instance belongs to, or `local` for a service of the node itself.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{Scope, Service};
    /// let named = Service::new("named", |scope: &Scope| scope.gid().clone());
    /// # let _ = named.method("get", |gid: &mut chinwag_protocol::identity::Gid, ()| gid.to_string());
    /// ```
    pub fn gid(&self) -> &Gid {
        &self.gid
    }

    /// The address that the answered call came from over the network, or the call that it serves. `None` for calls that this
    /// program makes itself.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{CallError, Scope, Service};
    /// let mirror = Service::new("mirror", |_| ()).async_method("address", |_: &mut (), scope: Scope, ()| async move {
    ///     Ok::<_, CallError>(scope.peer().map(|peer| peer.to_string()))
    /// });
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// # node.install(mirror).await?;
    /// # assert!(node.call("local".parse()?, "mirror", "address", ()).await?.into_value().is_nullish());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn peer(&self) -> Option<SocketAddr> {
        self.context()?.peer
    }

    /// The id that follows the answered call across nodes and appears in their logs. A call that comes over the network always
    /// has one; a call of this program has none.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{CallError, Scope, Service};
    /// let audit = Service::new("audit", |_| ()).async_method("note", |_: &mut (), scope: Scope, (what,): (String,)| async move {
    ///     println!("{}: {what}", scope.request_id().unwrap_or("this program"));
    ///     Ok::<_, CallError>(())
    /// });
    /// # let _ = audit;
    /// ```
    pub fn request_id(&self) -> Option<&str> {
        self.context()?.request.as_deref()
    }

    /// The place of the answered call in a distributed trace, if its caller stated one. The calls that the method makes through
    /// the scope pass it on.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{CallError, Scope, Service};
    /// let traced = Service::new("traced", |_| ()).async_method("trace", |_: &mut (), scope: Scope, ()| async move {
    ///     Ok::<_, CallError>(scope.trace().map(|parent| parent.trace_id()))
    /// });
    /// # let _ = traced;
    /// ```
    pub fn trace(&self) -> Option<&TraceParent> {
        self.context()?.trace.as_ref()
    }

    /// The header `tracestate` of the answered call, which is passed on with its [trace](Scope::trace).
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{CallError, Scope, Service};
    /// let traced = Service::new("traced", |_| ()).async_method("state", |_: &mut (), scope: Scope, ()| async move {
    ///     Ok::<_, CallError>(scope.trace_state().map(str::to_owned))
    /// });
    /// # let _ = traced;
    /// ```
    pub fn trace_state(&self) -> Option<&str> {
        Some(self.context()?.trace_state.as_ref()?.as_str())
    }

    /// What the caller of the answered call may do. A call of this program has all rights.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Scope;
    /// use chinwag_protocol::call::Rights;
    /// fn is_from_a_node(scope: &Scope) -> bool {
    ///     scope.rights().has(Rights::PROTOCOL)
    /// }
    /// ```
    pub fn rights(&self) -> Rights {
        self.node.caller().rights()
    }

    /// The context of the call that is answered. `None` while the state of a service is constructed.
    fn context(&self) -> Option<&CallContext> {
        self.node.caller().served()
    }

    /// Makes calls on behalf of the call that is answered.
    pub(crate) fn caller(&self) -> &Caller {
        self.node.caller()
    }

    /// The group that the instance belongs to.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{CallError, Scope, Service};
    /// // as a distributed service, it counts the members of the group that it is called on
    /// let census = Service::new("census", |_| ()).async_method("size", |_: &mut (), scope: Scope, ()| async move {
    ///     Ok::<_, CallError>(scope.group().members().await?.len() as u64)
    /// });
    /// # let _ = census;
    /// ```
    pub fn group(&self) -> Group {
        self.node.group_of(self.gid.clone())
    }
}

type MethodFn<S> = Arc<dyn Fn(&mut S, Scope, Vec<Value>, &str) -> Response + Send + Sync>;

/// The definition of a service: how its state starts, and its methods.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::Service;
/// let counter = Service::new("counter", |_| 0_u64).method("count", |n: &mut u64, ()| { *n += 1; *n });
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.install(counter).await?;
/// assert_eq!(node.call("local".parse()?, "counter", "count", ()).await?.into_value(), 1.into());
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[must_use = "a service runs only if a node gets it"]
pub struct Service<S> {
    name: Arc<str>,
    make: Arc<dyn Fn(&Scope) -> S + Send + Sync>,
    methods: Arc<BTreeMap<String, MethodFn<S>>>,
}

impl<S> Clone for Service<S> {
    fn clone(&self) -> Service<S> {
        Service { name: self.name.clone(), make: self.make.clone(), methods: self.methods.clone() }
    }
}

impl<S> fmt::Debug for Service<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").field("name", &self.name).field("methods", &self.methods.keys()).finish()
    }
}

impl<S: 'static> Service<S> {
    /// Returns a service without methods. `make` constructs its state: when the service is installed, and again if it panics.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Service;
    /// let counter = Service::new("counter", |_| 0_u64);
    /// assert_eq!(counter.name(), "counter");
    /// ```
    pub fn new(name: impl Into<Arc<str>>, make: impl Fn(&Scope) -> S + Send + Sync + 'static) -> Service<S> {
        Service { name: name.into(), make: Arc::new(make), methods: Arc::default() }
    }

    /// The name by which the service is called.
    ///
    /// ```
    /// # use chinwag_actors::service::Service;
    /// assert_eq!(Service::new("counter", |_| 0_u64).name(), "counter");
    /// ```
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Adds a method that cannot fail.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Service;
    /// let counter = Service::new("counter", |_| 0_u64)
    ///     .method("add", |n: &mut u64, (by,): (u64,)| { *n += by; *n });
    /// # let _ = counter;
    /// ```
    pub fn method<A, R>(
        self,
        name: impl Into<String>,
        method: impl Fn(&mut S, A) -> R + Send + Sync + 'static,
    ) -> Service<S>
    where
        A: FromArguments,
        R: Serialize,
    {
        self.try_method(name, move |state, arguments| Ok::<R, CallError>(method(state, arguments)))
    }

    /// Adds a method that can fail. An error that is text becomes a [`CallError`] with that message; a [`CallError`] keeps its
    /// kind. Either way, the caller learns that the method [has run](CallError::performed).
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Service;
    /// let account = Service::new("account", |_| 10_u64).try_method("pay", |balance: &mut u64, (price,): (u64,)| {
    ///     *balance = balance.checked_sub(price).ok_or("the balance is too low")?;
    ///     Ok::<_, &str>(*balance)
    /// });
    /// # let _ = account;
    /// ```
    pub fn try_method<A, R, E>(
        self,
        name: impl Into<String>,
        method: impl Fn(&mut S, A) -> Result<R, E> + Send + Sync + 'static,
    ) -> Service<S>
    where
        A: FromArguments,
        R: Serialize,
        E: Into<CallError>,
    {
        self.insert(name, move |state, _, arguments, name| {
            Response::Now(A::from_arguments(name, arguments).and_then(|arguments| reply_of(method(state, arguments))))
        })
    }

    /// Adds a method that waits for other services or timers. The method takes what it needs of the state before it waits.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{CallError, Scope, Service};
    /// let proxy = Service::new("proxy", |_| ()).async_method("served", |_: &mut (), scope: Scope, ()| async move {
    ///     let served = scope.node().group("all").status().counts().await?;
    ///     Ok::<_, CallError>(served.value)
    /// });
    /// # let _ = proxy;
    /// ```
    pub fn async_method<A, R, E, F>(
        self,
        name: impl Into<String>,
        method: impl Fn(&mut S, Scope, A) -> F + Send + Sync + 'static,
    ) -> Service<S>
    where
        A: FromArguments,
        R: Serialize,
        E: Into<CallError>,
        F: Future<Output = Result<R, E>> + 'static,
    {
        self.refusing_method(name, move |state, scope, arguments| {
            let future = method(state, scope, arguments);
            async move { future.await.map_err(|why| why.into().of_handler()) }
        })
    }

    /// Adds an asynchronous built-in method whose errors say themselves whether it has changed anything.
    pub(crate) fn refusing_method<
        A: FromArguments,
        R: Serialize,
        F: Future<Output = Result<R, CallError>> + 'static,
    >(
        self,
        name: impl Into<String>,
        method: impl Fn(&mut S, Scope, A) -> F + Send + Sync + 'static,
    ) -> Service<S> {
        self.raw(name, move |state, scope, arguments, name| match A::from_arguments(name, arguments) {
            Err(error) => ready(Err(error)),
            Ok(arguments) => {
                let future = method(state, scope, arguments);
                application::future(Box::pin(async move { reply_of(Ok::<R, CallError>(future.await?)) }))
            }
        })
    }

    /// Adds a method that gets its arguments as values, and then its own name. Its answer may be that of a group.
    pub(crate) fn raw(
        self,
        name: impl Into<String>,
        method: impl Fn(&mut S, Scope, Vec<Value>, &str) -> ReplyFuture + Send + Sync + 'static,
    ) -> Service<S> {
        self.insert(name, move |state, scope, arguments, name| Response::Later(method(state, scope, arguments, name)))
    }

    fn insert(
        mut self,
        name: impl Into<String>,
        method: impl Fn(&mut S, Scope, Vec<Value>, &str) -> Response + Send + Sync + 'static,
    ) -> Service<S> {
        Arc::make_mut(&mut self.methods).insert(name.into(), Arc::new(method));
        self
    }
}

/// Returns the reply of a method that has run.
fn reply_of<R: Serialize, E: Into<CallError>>(result: Result<R, E>) -> Reply {
    let reply =
        result.map_err(Into::into).and_then(|result| Ok(Answer::Value(departing(|| Value::from_serialize(&result))?)));
    reply.map_err(CallError::of_handler)
}

/// The definition of a service without the type of its state, as a node keeps it.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::{Service, actors::service::AnyService};
/// let services: Vec<AnyService> = vec![
///     Service::new("counter", |_| 0_u64).into(),
///     Service::new("notes", |_| Vec::<String>::new()).into(),
/// ];
/// # assert_eq!(services.len(), 2);
/// ```
#[must_use = "a service runs only if a node gets it"]
#[derive(Clone)]
pub struct AnyService {
    definition: Arc<dyn Definition>,
    is_for_readers: bool,
}

impl fmt::Debug for AnyService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Service {}", self.definition.name())
    }
}

trait Definition: Send + Sync {
    fn name(&self) -> &str;
    fn methods(&self) -> Vec<String>;
    fn start(&self, scope: Scope) -> (Rc<dyn Invoke>, Box<dyn Fn()>);
}

impl AnyService {
    /// The name by which the service is called.
    ///
    /// ```
    /// # use chinwag_actors::service::{AnyService, Service};
    /// assert_eq!(AnyService::from(Service::new("counter", |_| 0_u64)).name(), "counter");
    /// ```
    pub fn name(&self) -> &str {
        self.definition.name()
    }

    /// The names of the methods.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{Service, actors::service::AnyService};
    /// let counter = Service::new("counter", |_| 0_u64).method("count", |n: &mut u64, ()| { *n += 1; *n });
    /// assert_eq!(AnyService::from(counter).methods(), ["count"]);
    /// ```
    pub fn methods(&self) -> Vec<String> {
        self.definition.methods()
    }

    /// Makes this the service that readers get under its name, even while another one has replaced it.
    #[doc(hidden)]
    pub fn for_readers(self) -> AnyService {
        AnyService { is_for_readers: true, ..self }
    }

    /// A message that starts an instance in this scope.
    pub(crate) fn prepare(self, scope: Scope) -> Install {
        let name = self.name().to_owned();
        let methods = self.methods().into_iter().map(Text::from).collect();
        Install {
            name,
            methods,
            is_for_readers: self.is_for_readers,
            start: Box::new(move || self.definition.start(scope)),
        }
    }
}

impl<S: 'static> From<Service<S>> for AnyService {
    fn from(service: Service<S>) -> AnyService {
        AnyService { definition: Arc::new(service), is_for_readers: false }
    }
}

impl<S: 'static> Definition for Service<S> {
    fn name(&self) -> &str {
        &self.name
    }

    fn methods(&self) -> Vec<String> {
        self.methods.keys().cloned().collect()
    }

    fn start(&self, scope: Scope) -> (Rc<dyn Invoke>, Box<dyn Fn()>) {
        let actor = Supervised::new(format!("{}.{}", scope.gid, self.name));
        let instance = Rc::new(ServiceInstance { definition: self.clone(), scope, state: RefCell::default(), actor });
        let made = instance.clone();
        let closed = instance.clone();
        instance.actor.start(move || {
            let state = application::run(|| (made.definition.make)(&made.scope));
            made.state.replace(Some(Box::new(state)));
            ServiceActor(made.clone())
        });
        let close = move || {
            closed.actor.close();
            application::discard(closed.state.take());
        };
        (instance, Box::new(close))
    }
}

impl NodeHandle {
    /// Adds a service to the node, in place of a service of the same name that was installed before. Every node can call it
    /// by its name.
    ///
    /// # Errors
    /// [`ErrorKind::Reserved`](chinwag_protocol::call::ErrorKind::Reserved) if a built-in service has the name.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::Service;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.install(Service::new("echo", |_| ()).method("say", |_: &mut (), (text,): (String,)| text)).await?;
    /// assert_eq!(node.call("local".parse()?, "echo", "say", ("hello",)).await?.into_value().as_str(), Some("hello"));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn install(&self, service: impl Into<AnyService>) -> Result<(), CallError> {
        let service: AnyService = service.into();
        let scope = Scope::new(NodeHandle::new(self.caller().wiring().clone()), Gid::local());
        self.install_instance(service.prepare(scope)).await
    }
}

/// One instance of a service. Its actor shares it with the route table, which runs a method at once if the call is on the node's own
/// thread: the way through the mailbox takes several times as long as most methods.
struct ServiceInstance<S: 'static> {
    definition: Service<S>,
    scope: Scope,
    /// `None` until the actor has started, while a method runs, from a panic until the actor is replaced, and once it is closed.
    state: RefCell<Option<Box<S>>>,
    actor: Supervised<ServiceActor<S>>,
}

impl<S: 'static> ServiceInstance<S> {
    /// Runs a method. If the method panics, the state is lost.
    fn perform(&self, request: Request) -> Response {
        let taken = self.state.take();
        let Some(mut state) = taken else { return Response::Now(Err(self.crashed(&request.call.method))) };
        let response = match self.definition.methods.get(request.call.method.as_str()) {
            Some(method) => {
                let scope = self.scope.answering(&request);
                let span = Span::of(&request.call);
                span.around(|| {
                    application::run(|| method(&mut state, scope, request.call.arguments, &request.call.method))
                })
            }
            None => Response::Now(Err(unknown_method(&request.call.service, &request.call.method))),
        };
        self.state.replace(Some(state));
        response
    }

    fn crashed(&self, method: &str) -> CallError {
        crashed(&format_args!("{}.{}.{method}", self.scope.gid, self.definition.name))
    }
}

impl<S: 'static> Drop for ServiceInstance<S> {
    fn drop(&mut self) {
        application::discard(self.state.take());
    }
}

impl<S: 'static> Invoke for ServiceInstance<S> {
    fn invoke(&self, request: Request) -> Response {
        if self.state.borrow().is_none() {
            return Response::delivered(self.actor.deliver(request));
        }
        let method = request.call.method.clone();
        let panic = match catch_unwind(AssertUnwindSafe(|| self.perform(request))) {
            Ok(response) => return response,
            Err(panic) => panic,
        };
        // The actor panics, too, so that it is replaced as after any other panic. Later calls wait for that in the mailbox.
        self.actor.tell(Panicked(panic));
        Response::Now(Err(self.crashed(&method)))
    }
}

/// The actor of an instance.
struct ServiceActor<S: 'static>(Rc<ServiceInstance<S>>);

impl<S: 'static> Actor for ServiceActor<S> {
    type Context = Context<ServiceActor<S>>;
}

impl<S: 'static> Handler<Request> for ServiceActor<S> {
    type Result = Response;

    fn handle(&mut self, request: Request, _: &mut Context<ServiceActor<S>>) -> Response {
        self.0.perform(request)
    }
}

/// A method has panicked outside of the actor.
#[derive(Message)]
#[rtype(result = "()")]
struct Panicked(Box<dyn Any + Send>);

impl<S: 'static> Handler<Panicked> for ServiceActor<S> {
    type Result = ();

    fn handle(&mut self, Panicked(panic): Panicked, _: &mut Context<ServiceActor<S>>) {
        resume_unwind(panic);
    }
}
