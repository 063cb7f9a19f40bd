//! [`Offer`]: the name of an actor that a node offers, and the messages that it takes.

use std::{fmt, sync::Arc};

use actix::Actor;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::{Gid, is_path_segment},
    value::{Text, Value},
};

use super::{
    method::{self, Incoming, LocalAddress},
    receiver::{Accepts, Created, Erased, Instance, Named, RemoteMessage, Scoped},
    supervision::{End, Supervision},
};
use crate::{
    cluster::{
        offered::{Method, Offered},
        providers::{keyed_key, name_in, offer_key, program_key},
    },
    handle::NodeHandle,
    runtime::instance::LastLook,
    service::Scope,
    wiring::{
        messages::{AddOffer, RemoveOffer},
        node_wiring::NodeWiring,
    },
};

/// An actor that a node offers: its name, and the messages that other nodes can send it.
///
/// Offers need the membership protocol. In a simulation that has it off, `all()` returns an error for each other member, and `by_key`
/// fails.
///
/// An actor that leaves 4,096 messages in a row unanswered gets one message at a time.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::{Actor, Context, Handler, Message};
/// use chinwag::Offer;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Message, Serialize, Deserialize)]
/// #[rtype(result = "Result<u32, String>")]
/// struct Reserve { count: u32 }
///
/// struct Inventory { stock: u32 }
/// impl Actor for Inventory { type Context = Context<Inventory>; }
/// impl Handler<Reserve> for Inventory {
///     type Result = Result<u32, String>;
///     fn handle(&mut self, Reserve { count }: Reserve, _: &mut Context<Inventory>) -> Self::Result {
///         self.stock = self.stock.checked_sub(count).ok_or("out of stock")?;
///         Ok(self.stock)
///     }
/// }
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// let inventory = Inventory { stock: 5 }.start();
/// node.offer(Offer::new("inventory", inventory).handles::<Reserve>("reserve")).await?;
/// let reserve = node.recipient::<Reserve>(node.addr(), "inventory", "reserve");
/// assert_eq!(reserve.send(Reserve { count: 3 }).await?, Ok(2));
/// assert_eq!(reserve.send(Reserve { count: 3 }).await?, Err("out of stock".to_owned()));
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[must_use = "an actor is offered only once a node gets the offer"]
pub struct Offer<I> {
    name: Text,
    gid: Gid,
    each_group: bool,
    supervision: Supervision,
    start: Start<I>,
    methods: Vec<(Text, MakeMethod)>,
}

/// Returns the address of the actor, which it starts if the node creates it, and a closure that ends it.
type Start<I> = Arc<dyn Fn(&Scope, &str, Supervision) -> (I, End) + Send + Sync>;

/// Creates the method with a name.
type MakeMethod = Arc<dyn Fn(&Scope, &Text) -> Method + Send + Sync>;

impl<I> Clone for Offer<I> {
    fn clone(&self) -> Offer<I> {
        Offer {
            name: self.name.clone(),
            gid: self.gid.clone(),
            each_group: self.each_group,
            supervision: self.supervision,
            start: self.start.clone(),
            methods: self.methods.clone(),
        }
    }
}

impl<I> fmt::Debug for Offer<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let methods: Vec<&Text> = self.methods.iter().map(|(name, _)| name).collect();
        f.debug_struct("Offer").field("name", &self.name).field("gid", &self.gid).field("methods", &methods).finish()
    }
}

impl<I: Instance> Offer<I> {
    /// Offers a running actor, by its `Addr` or by a `Recipient`. Add the messages that it handles with
    /// [`handles`](Offer::handles).
    ///
    /// The mailbox of such an actor ends with the actor, as in actix. The calls in it fail, and the other messages are counted in the
    /// node's metrics. With [`supervised`](Offer::supervised), the mailbox outlasts a panic.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::Actor as _;
    /// use chinwag::Offer;
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// // the node learns how to send this one message, and nothing else of the actor
    /// let total = Inventory(5).start().recipient::<Total>();
    /// node.offer(Offer::new("stock", total).handles::<Total>("total")).await?;
    /// assert_eq!(shop.actor::<Total>("stock", "total").any().send(Total).await?, 5);
    /// # Ok(()) });
    /// ```
    pub fn new(name: impl Into<Text>, address: I) -> Offer<I> {
        // the actor belongs to the application, so the node does not end it
        let start = move |_: &Scope, _: &str, _| -> (I, End) { (address.clone(), Box::new(|| {})) };
        Offer::started_by(name, start)
    }

    fn started_by(
        name: impl Into<Text>,
        start: impl Fn(&Scope, &str, Supervision) -> (I, End) + Send + Sync + 'static,
    ) -> Offer<I> {
        let name = name.into();
        let gid = Gid::local();
        let start = Arc::new(start);
        Offer { name, gid, each_group: false, supervision: Supervision::default(), start, methods: Vec::new() }
    }

    /// Offers the actor in this group only.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::Actor as _;
    /// use chinwag::Offer;
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let stock = Offer::new("stock", Inventory(5).start()).handles::<Total>("total");
    /// node.offer(stock.only_in("shop".parse()?)).await?;
    /// assert_eq!(shop.offers("stock").await?.len(), 1);
    /// assert!(node.group("all").offers("stock").await?.is_empty());
    /// # Ok(()) });
    /// ```
    pub fn only_in(mut self, gid: Gid) -> Offer<I> {
        self.gid = gid;
        self.each_group = false;
        self
    }

    /// Adds a type of message that states its own name. See [`Named`].
    pub fn takes<M: Named>(self) -> Offer<I>
    where
        I: Accepts<M>,
    {
        self.handles::<M>(M::NAME)
    }

    /// Adds a type of message, which other nodes send by this name. [`takes`](Offer::takes) leaves no room for a wrong name.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::Actor as _;
    /// use chinwag::Offer;
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let stock = Offer::new("stock", Inventory(5).start());
    /// node.offer(stock.handles::<Total>("total").handles::<Restock>("restock")).await?;
    /// // programs in other languages call it by these names: POST /shop/stock/total
    /// assert_eq!(node.call("shop".parse()?, "stock", "total", ()).await?.into_value(), 5.into());
    /// # Ok(()) });
    /// ```
    pub fn handles<M: RemoteMessage>(self, method: impl Into<Text>) -> Offer<I>
    where
        I: Accepts<M>,
    {
        self.add(method, |_, name| LocalAddress::<M>::plain::<I>().into_method(name))
    }

    /// Adds a type of message with its JSON schema and that of its result, for callers in other languages. `routes.get` returns them
    /// for `{service, schema: true}`. This needs the feature `schemars`.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::{Actor, Context, Handler, Message};
    /// use chinwag::{Offer, Value, protocol::value::Object};
    /// use schemars::JsonSchema;
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Message, Serialize, Deserialize, JsonSchema)]
    /// #[rtype(result = "u32")]
    /// struct Count { item: String }
    ///
    /// struct Inventory;
    /// impl Actor for Inventory { type Context = Context<Inventory>; }
    /// impl Handler<Count> for Inventory {
    ///     type Result = u32;
    ///     fn handle(&mut self, _: Count, _: &mut Context<Inventory>) -> u32 { 3 }
    /// }
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.offer(Offer::new("inventory", Inventory.start()).handles_described::<Count>("count")).await?;
    /// let asked: Object = [("service", Value::from("inventory")), ("schema", true.into())].into_iter().collect();
    /// let shown = node.call("local".parse()?, "routes", "get", vec![Value::from(asked)]).await?.into_value();
    /// let message = shown.get("count").and_then(|method| method.get("message")).unwrap();
    /// assert!(message.get("properties").is_some_and(|properties| properties.get("item").is_some()));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[cfg(feature = "schemars")]
    pub fn handles_described<M>(self, method: impl Into<Text>) -> Offer<I>
    where
        M: RemoteMessage + schemars::JsonSchema,
        M::Result: schemars::JsonSchema,
        I: Accepts<M>,
    {
        let schema = |schema: schemars::Schema| Value::from_json(schema.into());
        let message = schema(schemars::schema_for!(M));
        let result = schema(schemars::schema_for!(M::Result));
        let described = Value::Object([("message", message), ("result", result)].into_iter().collect());
        self.add(method, move |_, name| Method {
            schema: Some(described.clone()),
            ..LocalAddress::<M>::plain::<I>().into_method(name)
        })
    }

    /// Adds a type of message whose handler gets it as [`Scoped`], with the context of the call.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::{Actor, Context, Handler, Message};
    /// use chinwag::{Offer, Scoped};
    /// # use serde::{Deserialize, Serialize};
    /// # use chinwag_actors::example;
    /// # #[derive(Message, Serialize, Deserialize)]
    /// # #[rtype(result = "String")]
    /// # struct Greet;
    /// # struct Greeter;
    /// # impl Actor for Greeter { type Context = Context<Greeter>; }
    ///
    /// impl Handler<Scoped<Greet>> for Greeter {
    ///     type Result = String;
    ///     fn handle(&mut self, greet: Scoped<Greet>, _: &mut Context<Greeter>) -> String {
    ///         format!("hello, {}", greet.scope.request_id().unwrap_or("whoever you are"))
    ///     }
    /// }
    /// # example::run(async |node, shop| {
    /// node.offer(Offer::new("greeter", Greeter.start()).handles_scoped::<Greet>("greet")).await?;
    /// assert_eq!(shop.actor::<Greet>("greeter", "greet").any().send(Greet).await?, "hello, whoever you are");
    /// # Ok(()) });
    /// ```
    pub fn handles_scoped<M: RemoteMessage>(self, method: impl Into<Text>) -> Offer<I>
    where
        I: Accepts<Scoped<M>>,
    {
        self.add(method, |scope, name| LocalAddress::<M>::scoped::<I>(scope).into_method(name))
    }

    /// Creates the methods of an actor that runs in a scope.
    pub(crate) fn methods_in(&self, scope: &Scope) -> Vec<Method> {
        self.methods.iter().map(|(name, make)| make(scope, name)).collect()
    }

    pub(super) fn add(
        mut self,
        method: impl Into<Text>,
        make: impl Fn(&Scope, &Text) -> Method + Send + Sync + 'static,
    ) -> Offer<I> {
        self.methods.push((method.into(), Arc::new(make)));
        self
    }
}

impl<A: Actor<Context = actix::Context<A>>> Offer<Created<A>> {
    /// Offers an actor that the node creates, and creates anew when it panics. It runs on the node's thread, unless it is
    /// [on its own](Offer::on_own_thread).
    ///
    /// A panic costs the messages whose handlers have begun. The mailbox and the actor's address pass to the next instance. The actor sees
    /// the `System` in which the node was started, and so the program's `SystemService`s.
    ///
    /// The next instance takes over the mailbox for every address of the actor, and the actor's monitors report the restart. Everything in
    /// an instance's context ends with that instance: timers, messages of `ctx.notify`, and each `ResponseActFuture`, whose caller gets
    /// `Crashed`. A `ResponseFuture` runs outside the actor, so it continues. If that future panics, the actor is not replaced.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::{Actor, Context, Handler, Message};
    /// use chinwag::Offer;
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Message, Serialize, Deserialize)]
    /// #[rtype(result = "usize")]
    /// struct Add(String);
    ///
    /// #[derive(Default)]
    /// struct Cart(Vec<String>);
    /// impl Actor for Cart { type Context = Context<Cart>; }
    /// impl Handler<Add> for Cart {
    ///     type Result = usize;
    ///     fn handle(&mut self, Add(item): Add, _: &mut Context<Cart>) -> usize { self.0.push(item); self.0.len() }
    /// }
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.offer(Offer::supervised("cart", |_| Cart::default()).handles::<Add>("add")).await?;
    /// assert_eq!(node.call("local".parse()?, "cart", "add", ("nut",)).await?.into_value(), 1.into());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn supervised(name: impl Into<Text>, make: impl Fn(&Scope) -> A + Send + Sync + 'static) -> Offer<Created<A>> {
        let make = Arc::new(make);
        let start = move |scope: &Scope, name: &str, supervision: Supervision| {
            supervision.start(scope, name, make.clone(), None)
        };
        Offer::started_by(name, start)
    }

    /// Offers an actor of which every group of the node has an instance. The node creates an instance for each group that it is in,
    /// `all` included, ends it when it leaves the group, and creates it anew when it panics. [`Scope::gid`] names the group.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::{Actor, Context, Handler, Message};
    /// use chinwag::Offer;
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Message, Serialize, Deserialize)]
    /// #[rtype(result = "String")]
    /// struct Greet;
    ///
    /// struct Greeter(String);
    /// impl Actor for Greeter { type Context = Context<Greeter>; }
    /// impl Handler<Greet> for Greeter {
    ///     type Result = String;
    ///     fn handle(&mut self, _: Greet, _: &mut Context<Greeter>) -> String { format!("hello, {}", self.0) }
    /// }
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.groups().put("shop", [node.addr().clone()]).await?;
    /// node.offer(Offer::in_each_group("greeter", |scope| Greeter(scope.gid().to_string())).handles::<Greet>("greet")).await?;
    /// let greeter = node.group("shop").actor::<Greet>("greeter", "greet");
    /// assert_eq!(greeter.any().send(Greet).await?, "hello, shop");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn in_each_group(
        name: impl Into<Text>,
        make: impl Fn(&Scope) -> A + Send + Sync + 'static,
    ) -> Offer<Created<A>> {
        Offer { each_group: true, ..Offer::supervised(name, make) }
    }

    /// Runs the actor on a thread of its own. Use this for handlers that compute or block for long, because a node answers nobody while
    /// its thread is blocked, and is declared failed after some seconds. In a simulation, the actor runs on the simulation's thread.
    ///
    /// Without this, a handler that blocks the node's thread for 1 s is named in a warning.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let stock = chinwag::Offer::supervised("stock", |_| Inventory(5)).on_own_thread();
    /// node.offer(stock.handles::<Total>("total")).await?;
    /// assert_eq!(shop.actor::<Total>("stock", "total").any().send(Total).await?, 5);
    /// # Ok(()) });
    /// ```
    pub fn on_own_thread(mut self) -> Offer<Created<A>> {
        self.supervision.has_own_thread = true;
        self
    }

    /// Replaces the constructor, and lets `last_look` see an instance that has finished its mailbox.
    pub(crate) fn with_last_look(
        mut self,
        make: impl Fn(&Scope) -> A + Send + Sync + 'static,
        last_look: LastLook<A>,
    ) -> Offer<Created<A>> {
        let make = Arc::new(make);
        self.start = Arc::new(move |scope, name, supervision| {
            supervision.start(scope, name, make.clone(), Some(last_look.clone()))
        });
        self
    }

    /// Makes a withdrawal end the actor at once, because another one may take over its work.
    pub fn ending_at_once(mut self) -> Offer<Created<A>> {
        self.supervision.ends_at_once = true;
        self
    }
}

/// An offer without the type of its actor's address, as a node takes it.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::Actor as _;
/// use chinwag::{AnyOffer, Offer};
/// # use chinwag_actors::example::*;
/// # run(async |node, shop| {
/// let offers: [AnyOffer; 2] = [
///     Offer::new("stock", Inventory(5).start()).handles::<Total>("total").into(),
///     Offer::supervised("returns", |_| Inventory(0)).handles::<Total>("total").into(),
/// ];
/// for offer in offers {
///     node.offer(offer).await?;
/// }
/// # Ok(()) });
/// ```
#[must_use = "an actor is offered only once a node gets the offer"]
#[derive(Clone)]
pub struct AnyOffer {
    name: Text,
    gid: Gid,
    each_group: bool,
    /// Makes the key of a fact that describes the offer further.
    trait_key: Option<fn(&str) -> Text>,
    methods: Vec<Text>,
    start: StartAny,
}

/// Starts the actor if the node creates it. The closure in the result ends the actor.
type StartAny = Arc<dyn Fn(&Scope, &Text) -> (Arc<Offered>, End) + Send + Sync>;

impl fmt::Debug for AnyOffer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Offer {}", self.name)
    }
}

impl<I: Instance> From<Offer<I>> for AnyOffer {
    fn from(offer: Offer<I>) -> AnyOffer {
        let Offer { name, gid, each_group, supervision, start, methods } = offer;
        let names = methods.iter().map(|(name, _)| name.clone()).collect();
        let start = move |scope: &Scope, service: &Text| {
            let (instance, close) = start(scope, service, supervision);
            let made = methods.iter().map(|(name, make)| make(scope, name)).collect();
            let identity = instance.identity();
            let mut offered = Offered::new(service.clone(), Box::new(Erased(instance)), made);
            offered.identity = identity;
            (Arc::new(offered), close)
        };
        AnyOffer { name, gid, each_group, trait_key: None, methods: names, start: Arc::new(start) }
    }
}

impl AnyOffer {
    /// The name by which the actor is called.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{AnyOffer, Offer};
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let stock = AnyOffer::from(Offer::supervised("stock", |_| Inventory(5)).handles::<Total>("total"));
    /// assert_eq!(stock.name(), "stock");
    /// # Ok(()) });
    /// ```
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Offers a function instead of an actor. It runs on the node's thread, gets the messages of all `methods` as values, and is dropped
    /// when its caller gives up. Its error reaches the caller, who learns that the call was performed, unless the function has
    /// [refused](Incoming::refuse) it.
    pub fn from_fn<F: Future<Output = Result<Value, CallError>> + 'static>(
        name: impl Into<Text>,
        methods: impl IntoIterator<Item: Into<Text>>,
        function: impl Fn(Incoming) -> F + Send + Sync + 'static,
    ) -> AnyOffer {
        let methods: Vec<Text> = methods.into_iter().map(Into::into).collect();
        let names = methods.clone();
        let function: method::Function = Arc::new(move |incoming| Box::pin(function(incoming)));
        let start = move |scope: &Scope, service: &Text| -> (Arc<Offered>, End) {
            let made =
                names.iter().map(|name| method::of_function(name, &function, Arc::downgrade(scope.caller().wiring())));
            (Arc::new(Offered::without_actor(service.clone(), made.collect())), Box::new(|| {}))
        };
        AnyOffer {
            name: name.into(),
            gid: Gid::local(),
            each_group: false,
            trait_key: None,
            methods,
            start: Arc::new(start),
        }
    }

    /// Restricts the offer to the group `gid`, as [`Offer::only_in`] does.
    pub fn only_in(self, gid: Gid) -> AnyOffer {
        AnyOffer { gid, each_group: false, ..self }
    }

    /// States that the [function](AnyOffer::from_fn) brings each message to its key, whichever member gets it, as that of entities does. A
    /// message is an object with the text `key`, and perhaps with a text `id` by which the key recognizes it.
    ///
    /// - A node with this offer performs the calls for its group itself.
    /// - Any other node numbers a call, and repeats it on the next member if one ends or falls silent. The function has to recognize a
    ///   repeat by its [`attempt`](Incoming::attempt).
    /// - A rumor or a call on all members is refused unless it has an `id`, because each member would perform it.
    pub fn keyed(self) -> AnyOffer {
        AnyOffer { trait_key: Some(keyed_key), ..self }
    }

    /// States that a program performs the messages. Callers then take its errors for failures of this member. It gets rumors and one-way
    /// messages one at a time, and those that it [refuses](Incoming::refuse) wait for it.
    #[doc(hidden)]
    pub fn of_program(self) -> AnyOffer {
        let start = self.start;
        let start = move |scope: &Scope, service: &Text| {
            let (mut offered, end) = start(scope, service);
            if let Some(offered) = Arc::get_mut(&mut offered) {
                offered.is_program = true;
            }
            (offered, end)
        };
        AnyOffer { trait_key: Some(program_key), start: Arc::new(start), ..self }
    }

    /// Checks what does not depend on the node.
    pub(crate) fn check(&self) -> Result<(), CallError> {
        if self.methods.is_empty() {
            let why = format!("the offer of {} names no message; add one with `handles`", self.name);
            return Err(CallError::new(ErrorKind::BadArgument, why));
        }
        self.check_names()
    }

    /// Checks the names of the actor and of its methods. An actor can have no methods.
    pub(crate) fn check_names(&self) -> Result<(), CallError> {
        let rejected = |why: String| Err(CallError::new(ErrorKind::BadArgument, why));
        let name = &self.name;
        if !is_path_segment(name) || name.contains('@') {
            return rejected(format!("{name:?} cannot be the name of an actor"));
        }
        for (index, method) in self.methods.iter().enumerate() {
            if !is_path_segment(method) {
                return rejected(format!("{method:?} cannot be the name of a method of {name}"));
            }
            if self.methods[..index].contains(method) {
                return rejected(format!("the offer of {name} has two methods {method}"));
            }
        }
        Ok(())
    }

    /// The name of the actor among the node's own services.
    pub(crate) fn service(&self) -> Text {
        if self.gid.is_local() { self.name.clone() } else { name_in(&self.gid, &self.name) }
    }

    pub(crate) fn methods(&self) -> &[Text] {
        &self.methods
    }

    /// Whether every group gets an instance.
    pub(super) fn is_in_each_group(&self) -> bool {
        self.each_group
    }

    /// Starts the actor if the node creates it, adds it to the node's services, and states that the node offers it.
    pub(crate) async fn begin(self, wiring: &Arc<NodeWiring>) -> Result<(), CallError> {
        let scope = Scope::new(NodeHandle::new(wiring.clone()), self.gid.clone());
        let service = self.service();
        let methods = self.methods.iter().map(|name| Value::String(name.clone()));
        let methods = Value::from(methods.collect::<Vec<Value>>());
        let name = service.clone();
        let trait_key = self.trait_key.map(|key| key(&service));
        wiring.actors.routes.deliver(AddOffer(Box::new(move || (self.start)(&scope, &name)))).await??;
        wiring.watch_offers();
        // these facts leave together
        let state = |key: &str| wiring.cluster.facts.set(wiring.me.key(), key, Some(true.into()));
        let stated = match trait_key.map(|key| state(&key)).transpose() {
            Ok(_) => wiring.set_fact(&offer_key(&service), Some(methods)).await,
            Err(why) => Err(why),
        };
        if stated.is_err() {
            wiring.actors.routes.deliver(RemoveOffer(service)).await?;
        }
        stated
    }
}
