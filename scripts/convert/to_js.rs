//! Converts a value to a JavaScript value.

use std::collections::HashMap;

use chinwag_actors::scripts::Original;
use chinwag_protocol::value::{Object, Segment, Value};
use rquickjs::{Array as JsArray, Ctx, Exception, IntoAtom, Object as JsObject, Result, Value as Js, object::Property};

use crate::{originals, prelude::Prelude};

/// The deepest nesting of a value, which is also that of the wire.
pub(super) const DEPTH: usize = 512;

/// The most digits of an integer that enters the engine. The time that QuickJS takes to read an integer grows with their square.
const MAX_INTEGER_DIGITS: usize = 10_000;

/// Converts a value to a JavaScript value.
pub(crate) fn to_js<'js>(prelude: &Prelude<'js>, value: &Value) -> Result<Js<'js>> {
    let mut writer =
        Writer { prelude, root: value, made: HashMap::new(), path: Vec::new(), open: Vec::new(), pending: Vec::new() };
    let root = writer.write(value)?;
    let Writer { mut made, pending, .. } = writer;
    for Pending { holder, target } in pending {
        let address = std::ptr::from_ref(target);
        let target = match made.get(&address) {
            Some(made) => made.clone(),
            None => {
                let made_now = to_js(prelude, target)?;
                made.insert(address, made_now.clone());
                made_now
            }
        };
        match holder {
            Holder::Array(array, index) => define(array.as_object(), index as u32, target)?,
            Holder::Object(object, key) => define(&object, key.as_str(), target)?,
        }
    }
    Ok(root)
}

struct Writer<'a, 'js> {
    prelude: &'a Prelude<'js>,
    root: &'a Value,
    /// The JavaScript values of everything that a reference can refer to, by address.
    made: HashMap<*const Value, Js<'js>>,
    /// The path from the root to the value that is being written.
    path: Vec<Segment>,
    /// The containers around that value, the root first.
    open: Vec<&'a Value>,
    pending: Vec<Pending<'a, 'js>>,
}

/// A reference that is resolved once everything else is made.
struct Pending<'a, 'js> {
    holder: Holder<'js>,
    target: &'a Value,
}

enum Holder<'js> {
    Array(JsArray<'js>, usize),
    Object(JsObject<'js>, String),
}

impl<'a, 'js> Writer<'a, 'js> {
    fn write(&mut self, value: &'a Value) -> Result<Js<'js>> {
        let ctx = self.prelude.ctx();
        if self.path.len() > DEPTH {
            return Err(Exception::throw_range(ctx, &format!("a value is nested deeper than {DEPTH} levels")));
        }
        let js = match value {
            Value::Undefined | Value::Reference(_) => return Ok(Js::new_undefined(ctx.clone())),
            Value::Null => return Ok(Js::new_null(ctx.clone())),
            Value::Boolean(boolean) => return Ok(Js::new_bool(ctx.clone(), *boolean)),
            Value::Number(number) => return Ok(Js::new_number(ctx.clone(), *number)),
            Value::String(text) => return text_into_js(ctx, text),
            Value::BigInt(integer) if integer.as_str().len() > MAX_INTEGER_DIGITS => {
                return Err(Exception::throw_range(
                    ctx,
                    &format!("an integer has more than {MAX_INTEGER_DIGITS} digits"),
                ));
            }
            Value::BigInt(integer) => return self.prelude.function("bigint")?.call((integer.as_str(),)),
            Value::Date(date) => {
                let time = date.milliseconds().map_or(f64::NAN, |milliseconds| milliseconds as f64);
                self.prelude.function("date")?.call((time,))?
            }
            Value::Error(error) => {
                let cause = to_js(self.prelude, &error.cause)?;
                let error = (text_into_js(ctx, &error.name)?, text_into_js(ctx, &error.message)?, cause);
                self.prelude.function("error")?.call(error)?
            }
            Value::Function(function) => match self.original(value)? {
                Some(found) => found.function,
                None => self.prelude.compile_part(function.source())?,
            },
            Value::Native(path) => self.prelude.function("native")?.call((path.as_str(),))?,
            Value::Array(array) => {
                let made = JsArray::new(ctx.clone())?;
                self.made.insert(std::ptr::from_ref(value), made.clone().into_value());
                self.open.push(value);
                for (index, slot) in array.iter().enumerate() {
                    let Some(element) = slot else { continue };
                    self.path.push(Segment::Index(index as u32));
                    match self.refers(element) {
                        Some(target) => {
                            self.pending.push(Pending { holder: Holder::Array(made.clone(), index), target });
                        }
                        None => define(made.as_object(), index as u32, self.write(element)?)?,
                    }
                    self.path.pop();
                }
                self.open.pop();
                if array.iter().next_back() == Some(None) {
                    made.as_object().set("length", array.len())?;
                }
                return Ok(made.into_value());
            }
            Value::Object(object) => {
                if let Some(home) = self.home(object)? {
                    self.made.insert(std::ptr::from_ref(value), home.clone().into_value());
                    return Ok(home.into_value());
                }
                let made = JsObject::new(ctx.clone())?;
                self.made.insert(std::ptr::from_ref(value), made.clone().into_value());
                self.open.push(value);
                for (key, member) in object.iter() {
                    self.path.push(Segment::Key(key.to_owned()));
                    match self.refers(member) {
                        Some(target) => {
                            // sets the key now, so that the order of keys is kept
                            define(&made, key, Js::new_undefined(ctx.clone()))?;
                            let holder = Holder::Object(made.clone(), key.to_owned());
                            self.pending.push(Pending { holder, target });
                        }
                        None => define(&made, key, self.write(member)?)?,
                    }
                    self.path.pop();
                }
                self.open.pop();
                return Ok(made.into_value());
            }
        };
        self.made.insert(std::ptr::from_ref(value), js.clone());
        Ok(js)
    }

    /// Returns the function itself, if it belongs to this realm.
    fn original(&self, value: &Value) -> Result<Option<originals::Found<'js>>> {
        match original_number(value) {
            Some(number) => self.prelude.originals.find(self.prelude.ctx(), self.prelude.realm, number),
            None => Ok(None),
        }
    }

    /// Returns the object itself, if it belongs to this realm: the one that all functions of `object` were members of.
    fn home(&self, object: &Object) -> Result<Option<JsObject<'js>>> {
        let mut home = None;
        for member in object.values().filter(|member| matches!(member, Value::Function(_))) {
            match self.original(member)?.and_then(|found| found.home) {
                Some(next) if home.as_ref().is_none_or(|home| *home == next) => home = Some(next),
                _ => return Ok(None),
            }
        }
        Ok(home)
    }

    /// Returns the target, if the value is a reference that leads somewhere.
    fn refers(&self, value: &Value) -> Option<&'a Value> {
        let Value::Reference(reference) = value else { return None };
        let up = usize::try_from(reference.up).ok()?;
        let base = self.path.len().checked_sub(up)?;
        // most references lead to their target directly. The path from the root can be much longer than their own.
        if let Some(target) = self.open.get(base)?.at(&reference.path) {
            return Some(target);
        }
        let path: Vec<Segment> = self.path[..base].iter().chain(&reference.path).cloned().collect();
        self.root.at(&path)
    }
}

/// Returns the number of a function's original.
pub(crate) fn original_number(value: &Value) -> Option<u64> {
    match value {
        Value::Function(function) => function.original::<Original>().map(Original::number),
        _ => None,
    }
}

/// Sets an own property, even if its name is `__proto__` or a prototype has a setter for it.
pub(crate) fn define<'js>(object: &JsObject<'js>, key: impl IntoAtom<'js>, value: Js<'js>) -> Result<()> {
    object.prop(key, Property::from(value).writable().enumerable().configurable())
}

pub(crate) fn text_into_js<'js>(ctx: &Ctx<'js>, text: &str) -> Result<Js<'js>> {
    rquickjs::String::from_str(ctx.clone(), text).map(rquickjs::String::into_value)
}
