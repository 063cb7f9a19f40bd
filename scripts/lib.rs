//! Shipped functions: JavaScript that arrives in calls, and runs in a sandbox.
//!
//! ```text
//! Routes --call--> Runner --Input--> Engine (QuickJS, in a process of its own)
//! Routes <-reply-- Runner <-Output-- Engine
//!                  Runner --call---> Host (the node; a call on the same node uses no socket)
//! ```
//!
//! # How a function is called, and how it answers
//!
//! The arguments are padded with `undefined` up to the number of parameters minus one, and the callback follows them. A
//! function that declares a parameter in that position, or a rest parameter, answers through the callback; only the
//! first call of the callback counts. If the function uses that parameter and drops it uncalled, the call fails at once, because
//! it probably lacks an argument. Any other function answers with its return value. A promise is awaited. An
//! exception, or the reason for which a promise is rejected, is the error of the call. No function can answer after the
//! deadline. `this` is the service of a method, and all code on the node shares one `globalThis`, unless each service is
//! given a realm of its own (`ScriptSettings::realm_per_service`).
//!
//! A function that code hands to a service of its own node (`local.routes.put`, `gossip.at`, `membership.subscribe`, the
//! `subset` of a group) stays that function, with its variables. The node holds a number for it; other nodes get its text.
//!
//! # What code can reach and change
//!
//! Code has `distribution` (the services of the node under `local`, those of each group under its name, `node.config`
//! and `util`), `console`, timers, and the language. It has no files, processes, modules or network. It can reach
//! exactly what any peer can reach with a call. It can add names to `globalThis`, and give its own objects any names, but
//! it can neither replace nor change the intrinsics of the language and the built-in entries of `distribution`
//! (`lockdown.js`), nor keep other code from using `globalThis` (`shared.js`). The code of the prompt and of `run` has an
//! unlocked realm of its own. The node reads values without running code, and takes nothing from a global name.
//!
//! # The services of a group
//!
//! Code can assign an object to `distribution[gid].NAME`. All shipped code on that node then finds the object, with its variables, until
//! the group is deleted or the engine is replaced. Other nodes cannot call it: they call the services that `routes.put` has put. The name
//! does not fall back to the node's own service, because the two differ: `local.mem` holds values, and `distribution[gid].mem` finds the
//! node that holds one. `distribution.util.distribute` names a function that makes such an object for each group from the group's
//! configuration, when it is first used and after the group is put again. `examples/mapreduce.js` ships both kinds of services.
//!
//! A group or a service may have any name, such as `constructor`, because the route table is searched before `Object.prototype`. Only
//! `node` and `util` cannot name a group.
//!
//! # What stops code that does not end
//!
//! | code that | is stopped by |
//! |---|---|
//! | loops, recurses, or backtracks in a regular expression | the engine's interrupt, at its limit of processor time |
//! | does so while another caller waits | the same interrupt, after `ScriptSettings::turn` |
//! | allocates too much memory | the same interrupt, or the allocator if one allocation is too large |
//! | creates jobs that create jobs | the check between jobs; the engine replaces its heap |
//! | is in a built-in function that never checks | the watchdog, which ends the process of the engine; another one starts |
//!
//! QuickJS checks for interrupts only in loops of JavaScript, and many of its built-in functions can run for hours. A process can be killed
//! whatever it does, and it also contains a fault of the engine itself.
//!
//! An application that does not call `chinwag::init` has its engine on a thread, which cannot be killed: it is abandoned
//! and ends when its built-in function returns. While `ScriptSettings::stuck_engines` of them run, shipped calls are
//! refused. The simulator runs engines inline and counts interrupts instead of time, so that a run can be repeated.
//!
//! A new engine still has all services that were put, because the route table keeps their text and a call evaluates it.
//! What code kept in `globalThis`, in variables, in groups of `distribution` and with `createRPC` is gone. Calls whose code had
//! begun fail with `EngineRestarted`, and so does once the next call of each service that kept state, of each function that was
//! registered or handed over with its variables, and of each shipper whose other functions kept state. All code
//! shares the names of `globalThis`: a service's first use of a lost name fails, no matter which service had added it (`globals.rs`).
//!
//! # How callers share the engine
//!
//! Each turn of code counts for a shipper (an address, or a connection on loopback) and a service. `queue.rs` lets code whose
//! shipper and service have lately used much processor time wait behind other code. Timers, pending calls, registered
//! functions and held functions have quotas for both (`account.rs`), and end with their service, or with the function that made them
//! if the node keeps that (`gossip.at`, `membership.subscribe`, the `subset` of a group).
//!
//! # The files
//!
//! A file imports only files above it and in its own row.
//!
//! | file | contents |
//! |---|---|
//! | `errors.rs`, `account.rs`, `globals.rs`, `realm.rs`, `missing.rs` | errors, who is charged, realms |
//! | `portable.rs`, `messages.rs`, `frames.rs` | the messages between node and engine, and how they cross a pipe |
//! | `clock.rs`, `turn.rs`, `engine_config.rs`, `memory.rs`, `task.rs`, `timers.rs`, `meter.rs` | what code uses, and when it is interrupted |
//! | `syntax.rs`, `parameters.rs`, `shared.js`, `prelude.js`, `lockdown.js`, `originals.rs`, `prelude.rs`, `properties.rs`, `foreign.rs`, `convert/` | the JavaScript side, conversion |
//! | `unfinished.rs`, `declarations.rs` | whether a text is finished, and what a line of a prompt declares |
//! | `registered.rs`, `state.rs`, `host_functions.rs`, `invoke.rs` | what JavaScript closures share, calling and being called |
//! | `engine.rs`, `mailbox.rs`, then `child.rs`, `thread.rs` and `inline.rs` | the engine, and what drives it |
//! | `process.rs`, `driver.rs`, `queue.rs`, `services.rs`, `runner/` | the side of the node, which implements `Interpreter` of `chinwag-actors` |
//! | `scan.rs` | what a fuzzer tries |
//!
//! # What is absent
//!
//! There are no modules but `distribution`, which `require` returns, and no `fetch` or `process`. Without the feature
//! `scripts` there is no engine, and every shipped call answers `Unsupported`; callbacks, spawning and gossip do not need
//! one.

mod account;
mod child;
mod clock;
mod convert;
mod declarations;
mod driver;
mod engine;
mod engine_config;
mod errors;
mod foreign;
#[cfg(test)]
#[path = "../tests/support/form.rs"]
mod form;
mod frames;
mod globals;
mod host_functions;
mod inline;
mod invoke;
mod mailbox;
mod memory;
mod messages;
mod meter;
mod missing;
mod originals;
mod parameters;
mod portable;
mod prelude;
mod process;
mod properties;
mod queue;
mod realm;
mod registered;
mod runner;
#[cfg(any(test, fuzzing))]
mod scan;
mod services;
mod state;
mod syntax;
mod task;
#[cfg(test)]
mod tests;
mod thread;
mod timers;
mod turn;
mod unfinished;

pub use child::run_engine;
pub use runner::interpreter;
#[cfg(any(test, fuzzing))]
pub use scan::scan;
pub use unfinished::is_unfinished;
