//! Calls shipped code, and gives it the callback that answers the call.
//!
//! The documentation of the parent module states which functions answer through their callback.

#![allow(unsafe_code, reason = "the engine is a C library")]

use std::{ffi::CString, rc::Rc};

use chinwag_actors::script::Script;
use chinwag_protocol::value::Value;
use rquickjs::{
    Array as JsArray, Ctx, Exception, Function as JsFunction, Result as JsResult, Value as Js, function::Rest, qjs,
};

use super::{
    declarations::{self, Line},
    messages::Code,
    portable::Portable,
    prelude::Prelude,
    state::EngineState,
    task::Task,
};

/// Runs code for a task.
pub(super) fn run<'js>(
    state: &Rc<EngineState>,
    prelude: &Prelude<'js>,
    task: Rc<Task>,
    code: Code,
    arguments: &[Value],
) -> JsResult<()> {
    let ctx = prelude.ctx();
    let global = ctx.globals().into_value();
    let (function, this) = match code {
        Code::Function(Portable(function)) => {
            let function: Js = state.to_js(ctx, &function)?;
            let not_a_function = || Exception::throw_type(ctx, "the value to call is not a function");
            (function.into_function().ok_or_else(not_a_function)?, global)
        }
        Code::Registered(name) => {
            let function: Js = prelude.function("registered")?.call((name,))?;
            let lost = || Exception::throw_reference(ctx, "the function that createRPC registered is gone");
            (function.into_function().ok_or_else(lost)?, global)
        }
        Code::Method { service, method, .. } => {
            let this = state.service(ctx, service)?;
            let function: Js = this.get(method)?;
            let not_a_function = || Exception::throw_type(ctx, "the method is not a function");
            (function.into_function().ok_or_else(not_a_function)?, this.into_value())
        }
        Code::Source(script) => return run_source(state, prelude, task, &script),
        Code::Check(texts) => {
            let errors = texts.iter().map(|text| Ok(prelude.syntax_error(text)?.map_or(Value::Null, Value::from)));
            state.answer_by_code(&task, Ok(Value::from(errors.collect::<JsResult<Vec<_>>>()?).into()));
            return Ok(());
        }
    };
    call(state, prelude, task, function, this, arguments)
}

/// Calls a function with its arguments and the callback.
fn call<'js>(
    state: &Rc<EngineState>,
    prelude: &Prelude<'js>,
    task: Rc<Task>,
    function: JsFunction<'js>,
    this: Js<'js>,
    arguments: &[Value],
) -> JsResult<()> {
    let ctx = prelude.ctx();
    let (parameters, uses_last) = prelude.parameters(&function)?;
    let callback_index = parameters.before_callback(arguments.len());
    let passed = JsArray::new(ctx.clone())?;
    for (index, argument) in arguments.iter().enumerate() {
        passed.set(index, state.to_js(ctx, argument)?)?;
    }
    for index in arguments.len()..callback_index {
        passed.set(index, Js::new_undefined(ctx.clone()))?;
    }
    // A function that lacks an argument gets the callback in its place, and takes it for a value. One that ignores its callback is
    // meant not to answer, and has ended when it drops the callback.
    let reachable = Rc::new(());
    if uses_last && callback_index < parameters.count || task.is_endless() && parameters.declares(callback_index) {
        task.callback.get_or_init(|| Rc::downgrade(&reachable));
    }
    passed.set(callback_index, callback(state, ctx, task, reachable)?)?;
    prelude.function("invoke")?.call((function, this, passed, parameters.declares(callback_index)))
}

/// Makes the function that answers a task. It holds `reachable` until it is freed.
fn callback<'js>(
    state: &Rc<EngineState>,
    ctx: &Ctx<'js>,
    task: Rc<Task>,
    reachable: Rc<()>,
) -> JsResult<JsFunction<'js>> {
    fn typed<F: for<'js> Fn(Ctx<'js>, Rest<Js<'js>>) + 'static>(f: F) -> F {
        f
    }
    let state = state.clone();
    let answer = typed(move |ctx, arguments| {
        let _held = &reachable;
        let argument = |index: usize| match arguments.0.get(index) {
            Some(argument) => argument.clone(),
            None => Js::new_undefined(ctx.clone()),
        };
        state.answer_by_callback(&ctx, &task, &argument(0), &argument(1));
    });
    JsFunction::new(ctx.clone(), answer)?.with_name("callback")
}

/// Runs a script at top level, where `await` is allowed, and answers the task with its formatted value.
fn run_source(state: &Rc<EngineState>, prelude: &Prelude<'_>, task: Rc<Task>, script: &Script) -> JsResult<()> {
    let ctx = prelude.ctx();
    prelude.function("beginScript")?.call::<_, ()>(())?;
    let (source, name, is_line) = script.parts();
    if !is_line {
        let result = evaluate(ctx, source, name, 1)?;
        return prelude.function("show")?.call((
            result,
            callback(state, ctx, task.clone(), Rc::default())?,
            failure(state, ctx, task)?,
        ));
    }
    let Line { text, first, declares } = declarations::script(ctx, source);
    let line: Js = prelude.function("beginLine")?.call((declares,))?;
    let result = evaluate(ctx, &text, name, first);
    prelude.function("lineBegan")?.call::<_, ()>(())?;
    let answer = callback(state, ctx, task.clone(), Rc::default())?;
    let fail = failure(state, ctx, task)?;
    prelude.function("showLine")?.call((result?, answer, fail, line))
}

/// Makes the function that answers a task with what its script threw.
fn failure<'js>(state: &Rc<EngineState>, ctx: &Ctx<'js>, task: Rc<Task>) -> JsResult<JsFunction<'js>> {
    fn typed<F: for<'js> Fn(Ctx<'js>, Js<'js>) + 'static>(f: F) -> F {
        f
    }
    let state = state.clone();
    JsFunction::new(
        ctx.clone(),
        typed(move |ctx, thrown| {
            let error = state.error_of_thrown(&ctx, &thrown);
            state.answer_by_code(&task, Err(error));
        }),
    )
}

/// Evaluates a script, whose first line has this number. Its value is a promise.
fn evaluate<'js>(ctx: &Ctx<'js>, source: &str, name: &str, first: i32) -> JsResult<Js<'js>> {
    let mut text = source.as_bytes().to_vec();
    text.push(0);
    // a name with a zero is that of no file
    let name = CString::new(name).unwrap_or_default();
    let mut options = qjs::JSEvalOptions {
        version: qjs::JS_EVAL_OPTIONS_VERSION as i32,
        eval_flags: (qjs::JS_EVAL_TYPE_GLOBAL | qjs::JS_EVAL_FLAG_ASYNC) as i32,
        filename: name.as_ptr(),
        line_num: first,
    };
    let raw = ctx.as_raw().as_ptr();
    // SAFETY: the context is alive, the text ends with a zero that its length excludes, and the options outlive the call
    let value = unsafe {
        let value = qjs::JS_Eval2(raw, text.as_ptr().cast(), source.len() as _, &raw mut options);
        Js::from_raw(ctx.clone(), value)
    };
    if value.is_exception() { Err(rquickjs::Error::Exception) } else { Ok(value) }
}
