//! The functions that `prelude.js` returns to the host.

use std::{borrow::Cow, ffi::CStr, rc::Rc};

use rquickjs::{
    Ctx, Error, Exception, FromJs, Function as JsFunction, Object as JsObject, Result, Value as Js,
    context::EvalOptions,
};

use super::{
    originals::Originals,
    parameters::{self, Parameters},
    realm::RealmName,
    syntax::{Syntax, compiles},
};

/// The script that gives shipped code its environment. It is evaluated before any shipped code.
pub(super) const SOURCE: &str = include_str!("prelude.js");

/// The script that adds what Node.js has and QuickJS lacks. It is evaluated before the prelude.
pub(super) const PLATFORM: &str = include_str!("platform.js");

/// The script that keeps the global object of a locked realm open for everybody. It is evaluated before the prelude.
pub(super) const SHARED: &str = include_str!("shared.js");

/// The script that locks a realm. It is evaluated after the prelude.
pub(super) const LOCKDOWN: &str = include_str!("lockdown.js");

/// The name of these scripts in the places of errors, where `prelude.js` leaves them out.
pub(super) const NAME: &str = "chinwag:prelude";

/// The name of the texts of functions in the places of errors.
const NAME_OF_TEXTS: &CStr = c"shipped";

/// The functions that `prelude.js` returns to the host. Shipped code cannot reach or replace them.
pub(super) struct Prelude<'js> {
    ctx: Ctx<'js>,
    functions: JsObject<'js>,
    /// The realm that it is the prelude of.
    pub realm: RealmName,
    pub originals: Rc<Originals>,
}

impl<'js> Prelude<'js> {
    pub(super) fn new(
        ctx: &Ctx<'js>,
        functions: JsObject<'js>,
        realm: RealmName,
        originals: Rc<Originals>,
    ) -> Prelude<'js> {
        Prelude { ctx: ctx.clone(), functions, realm, originals }
    }

    pub(super) fn ctx(&self) -> &Ctx<'js> {
        &self.ctx
    }

    /// Returns one of the functions.
    pub(super) fn function(&self, name: &str) -> Result<JsFunction<'js>> {
        self.functions.get(name)
    }

    /// Compiles the text of a function: an expression, or a method in shorthand.
    ///
    /// # Errors
    /// Throws the syntax error, or a `TypeError` if the text is not that of a function.
    pub(super) fn compile(&self, source: &str) -> Result<JsFunction<'js>> {
        let ctx = &self.ctx;
        let expression: Js = match evaluate(ctx, "", source, "") {
            Ok(value) => value,
            Err(Error::Exception) => {
                let first = ctx.catch();
                if first.is_uncatchable_error() {
                    return Err(ctx.throw(first));
                }
                match self.shorthand_method(source) {
                    Ok(Some(method)) => method,
                    Ok(None) => return Err(ctx.throw(first)),
                    Err(Error::Exception) => {
                        let second = ctx.catch();
                        return Err(ctx.throw(if second.is_uncatchable_error() { second } else { first }));
                    }
                    Err(other) => return Err(other),
                }
            }
            Err(other) => return Err(other),
        };
        let not_a_function = || Exception::throw_type(ctx, "the text of the function is not that of a function");
        expression.into_function().ok_or_else(not_a_function)
    }

    /// Returns why a text is neither an expression nor a method in shorthand. None of it runs.
    pub(super) fn syntax_error(&self, source: &str) -> Result<Option<String>> {
        let error_within = |open: &str, close: &str| {
            let thrown = (!compiles(&self.ctx, format!("{open}{source}\n{close}"), NAME_OF_TEXTS, 0))
                .then(|| self.ctx.catch())?;
            Some(thrown.as_exception().and_then(Exception::message).unwrap_or_default())
        };
        self.reading(|syntax| {
            let error = error_within("(", ")").or_else(|| error_within("[", "]"))?;
            let is_method = !source.trim().is_empty()
                && parameters::expression(syntax, source)
                    .map_or_else(|| error_within("({", "})").is_none(), |whole| whole != source);
            (!is_method).then_some(error)
        })
    }

    /// Evaluates a method in shorthand, such as `m(x) {}`. Returns `None` if the text is not that of a method.
    fn shorthand_method(&self, source: &str) -> Result<Option<Js<'js>>> {
        let ctx = &self.ctx;
        match self.expression(source)? {
            Some(same) if same == source => Ok(None),
            Some(expression) => evaluate(ctx, "", &expression, "").map(Some),
            // `super` stands for the prototype of the object, which is no longer the sender's
            None => {
                let object: JsObject = evaluate(ctx, "{", source, "}")?;
                object.keys::<String>().next().map(|key| object.get(key?)).transpose()
            }
        }
    }

    /// Returns the text of a function that leaves the engine, as an expression that every JavaScript engine reads. Returns
    /// `None` for a method that cannot stand alone.
    pub(super) fn expression(&self, source: &str) -> Result<Option<String>> {
        self.reading(|syntax| parameters::expression(syntax, source).map(Cow::into_owned))
    }

    /// Returns the parameters of a function. They are read from its text once. Also returns whether it uses the last one.
    pub(super) fn parameters(&self, function: &JsFunction<'js>) -> Result<(Parameters, bool)> {
        let known: Option<usize> = self.function("shapeOf")?.call((function.clone(),))?;
        if let Some(shape) = known {
            return Ok((Parameters { count: shape >> 2, rest: shape & 1 != 0 }, shape & 2 != 0));
        }
        let text: String = self.function("sourceOf")?.call((function.clone(),))?;
        let read = match text.strip_prefix('s') {
            Some(source) => self.reading(|syntax| {
                Some((parameters::parameters(syntax, source)?, parameters::uses_last(syntax, source)))
            })?,
            None => None,
        };
        let (parameters, uses_last) = match read {
            Some(read) => read,
            // the text of a native function lists no parameters
            None => (Parameters { count: function.get::<_, usize>("length")?, rest: false }, false),
        };
        let shape = 4 * parameters.count + 2 * usize::from(uses_last) + usize::from(parameters.rest);
        self.function("keepShape")?.call::<_, ()>((function.clone(), shape))?;
        Ok((parameters, uses_last))
    }

    /// Asks about the text of a function, while QuickJS calls no code for the texts that it rejects.
    fn reading<T>(&self, ask: impl FnOnce(&Syntax<'_, 'js>) -> T) -> Result<T> {
        let paused: Js = self.function("pauseTraces")?.call(())?;
        let answer = ask(&Syntax::new(&self.ctx));
        self.function("resumeTraces")?.call::<_, ()>((paused,))?;
        Ok(answer)
    }

    /// Compiles the text of a function that is part of a larger value. Text that does not compile becomes a function
    /// that throws the error when it is called, because code may never call it. Text that is more than one function is evaluated when
    /// it is first called, so that code does not run by being sent.
    pub(super) fn compile_part(&self, source: &str) -> Result<Js<'js>> {
        if !self.reading(|syntax| parameters::is_function(syntax, source))? {
            return self.function("later")?.call((source,));
        }
        match self.compile(source) {
            Ok(function) => Ok(function.into_value()),
            Err(Error::Exception) => {
                let error = self.ctx.catch();
                if error.is_uncatchable_error() {
                    return Err(self.ctx.throw(error));
                }
                self.function("broken")?.call((error,))
            }
            Err(other) => Err(other),
        }
    }
}

/// Evaluates an expression of which a caller has written the middle.
///
/// A text that closes the bracket around it could go on with statements, and declare names that all code would then see and nobody
/// could remove. It would not close a bracket of another kind, so QuickJS compiles it within such a one first.
fn evaluate<'js, V: FromJs<'js>>(ctx: &Ctx<'js>, before: &str, middle: &str, after: &str) -> Result<V> {
    let source = format!("({before}{middle}\n{after})");
    if !compiles(ctx, format!("[{before}{middle}\n{after}]"), NAME_OF_TEXTS, 0) {
        drop(ctx.catch());
        return Err(if compiles(ctx, source, NAME_OF_TEXTS, 0) {
            Exception::throw_syntax(ctx, "the text goes on after the end of the function")
        } else {
            // the context holds the error
            Error::Exception
        });
    }
    let mut options = EvalOptions::default();
    options.strict = false;
    options.filename = Some(NAME_OF_TEXTS.to_string_lossy().into_owned());
    ctx.eval_with_options(source, options)
}
