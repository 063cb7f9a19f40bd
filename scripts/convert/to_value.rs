//! Converts a JavaScript value to a value.

#![allow(unsafe_code, reason = "the engine is a C library")]

use std::{collections::HashMap, sync::Arc};

use chinwag_actors::scripts::{Original, ScriptSettings};
use chinwag_protocol::value::{Array, Date, ErrorValue, Function, Object, Reference, Segment, Value};
use rquickjs::{Array as JsArray, Coerced, Error, Exception, Filter, Object as JsObject, Result, Value as Js, qjs};

use super::to_js::DEPTH;
use crate::{
    account::Account,
    foreign::{Foreign, foreign},
    prelude::Prelude,
    properties::{self, Key, Property as Found},
};

/// Converts a JavaScript value to a value. Runs no code.
///
/// # Errors
/// Throws a `RangeError` if it is larger or nested deeper than [`ScriptSettings`] allow, and a `TypeError` if a part of it
/// cannot be sent.
///
/// If an account is given, the engine keeps the functions in the value on that account, and the node holds them.
pub(crate) fn to_value<'js>(
    prelude: &Prelude<'js>,
    settings: &ScriptSettings,
    held_by: Option<Account>,
    value: &Js<'js>,
) -> Result<Value> {
    let mut budget = Budget { values: settings.values, bytes: settings.bytes, settings };
    read_root(prelude, &mut budget, held_by, 0, String::new(), value)
}

fn read_root<'js>(
    prelude: &Prelude<'js>,
    budget: &mut Budget<'_>,
    held_by: Option<Account>,
    depth: usize,
    base: String,
    value: &Js<'js>,
) -> Result<Value> {
    let seen = HashMap::new();
    let containers = Vec::new();
    let copies = Vec::new();
    let mut reader = Reader { prelude, budget, held_by, home: None, seen, containers, copies, depth, base };
    reader.read(value, None)
}

/// How many values and bytes of text may still leave the engine.
struct Budget<'a> {
    values: usize,
    bytes: usize,
    settings: &'a ScriptSettings,
}

struct Reader<'a, 'b, 'js> {
    prelude: &'a Prelude<'js>,
    budget: &'a mut Budget<'b>,
    /// On whose account the engine keeps the functions that are read, if it does.
    held_by: Option<Account>,
    /// The object whose member is being read.
    home: Option<JsObject<'js>>,
    /// The index in `containers` of each container that was met, by address.
    seen: HashMap<usize, usize>,
    /// The arrays and objects that were met. Paths are computed from this when needed.
    containers: Vec<Container>,
    /// Objects that were made for the reader. They are kept, because another object could otherwise have their address.
    copies: Vec<Js<'js>>,
    depth: usize,
    /// The path to the value that is read, for errors.
    base: String,
}

/// An array or object, and its place below the root.
struct Container {
    /// The index of the container that holds it. The root holds itself.
    parent: usize,
    /// The place in the parent. The root has none.
    segment: Option<Segment>,
    /// How many containers it is below the root.
    level: usize,
    /// About how many bytes its path from the root takes on the wire, at least.
    path_bytes: usize,
}

/// The place of a value: the index of its container and its place there. `None` for the value that was given.
type Slot = Option<(usize, Segment)>;

impl<'js> Reader<'_, '_, 'js> {
    fn spend(&mut self, values: usize, bytes: usize) -> Result<()> {
        let Budget { values: values_left, bytes: bytes_left, settings } = &mut *self.budget;
        let refused = match (values_left.checked_sub(values), bytes_left.checked_sub(bytes)) {
            (Some(values), Some(bytes)) => {
                *values_left = values;
                *bytes_left = bytes;
                return Ok(());
            }
            (None, _) => format!("more than {} values and steps of references", settings.values),
            (_, None) => format!("more than {} bytes of text and paths of references", settings.bytes),
        };
        let message = format!("a value is too large to leave the engine: it has {refused}");
        Err(Exception::throw_range(self.prelude.ctx(), &message))
    }

    /// Reads a value, which is in the container with this index, at this segment. The root is in none.
    fn read(&mut self, value: &Js<'js>, at: Slot) -> Result<Value> {
        self.spend(1, 0)?;
        if value.is_undefined() {
            return Ok(Value::Undefined);
        }
        if value.is_null() {
            return Ok(Value::Null);
        }
        if let Some(boolean) = value.as_bool() {
            return Ok(Value::Boolean(boolean));
        }
        if let Some(number) = value.as_number() {
            return Ok(Value::Number(number));
        }
        if value.is_string() {
            return self.text(value).map(Value::from);
        }
        if value.is_big_int() {
            let text = value.get::<Coerced<String>>()?.0;
            self.spend(0, text.len())?;
            return match text.parse() {
                Ok(integer) => Ok(Value::BigInt(integer)),
                Err(_) => Err(Exception::throw_type(self.prelude.ctx(), "not an integer")),
            };
        }
        if value.is_symbol() {
            return Err(self.unsendable(&at, &Foreign { what: "a symbol", instead: "its description" }));
        }
        if value.is_proxy() {
            // the objects of `distribution` are proxies of the prelude, and stand for the services that they list
            let copy: Js = self.prelude.function("copyOf")?.call((value.clone(),))?;
            if copy.is_undefined() {
                let instead = "a copy, such as {...proxy}; reading a proxy would run its code";
                return Err(self.unsendable(&at, &Foreign { what: "a Proxy", instead }));
            }
            self.copies.push(copy.clone());
            return self.read(&copy, at);
        }
        if value.is_function() {
            return self.function(value, &at);
        }
        // SAFETY: the call only reads the class of the value
        if unsafe { qjs::JS_IsDate(value.as_raw()) } {
            let time: f64 = self.prelude.function("time")?.call((value.clone(),))?;
            return Ok(Value::Date(if time.is_nan() { Date::INVALID } else { Date::new(time as i64) }));
        }
        if self.depth >= DEPTH {
            return Err(Exception::throw_range(
                self.prelude.ctx(),
                &format!("a value is nested deeper than {DEPTH} levels"),
            ));
        }
        let Some(object) = value.as_object() else {
            return Ok(Value::Undefined);
        };
        if value.is_error() {
            return self.error(object, &at);
        }
        if !value.is_array()
            && let Some(foreign) = foreign(self.prelude, value)?
        {
            return Err(self.unsendable(&at, &foreign));
        }
        // SAFETY: the raw value of an object is a pointer, which only identifies the object and is not followed
        let address = unsafe { qjs::JS_VALUE_GET_PTR(value.as_raw()) } as usize;
        if let Some(&first) = self.seen.get(&address) {
            return self.refer(first, at);
        }
        let index = self.containers.len();
        let container = match at {
            Some((parent, segment)) => {
                let Container { level, path_bytes, .. } = self.containers[parent];
                let path_bytes = path_bytes + bytes_of(&segment);
                Container { parent, segment: Some(segment), level: level + 1, path_bytes }
            }
            None => Container { parent: index, segment: None, level: 0, path_bytes: 0 },
        };
        self.containers.push(container);
        self.seen.insert(address, index);
        self.depth += 1;
        let read = match value.as_array() {
            Some(array) => self.array(array, index),
            None => self.object(object, index),
        };
        self.depth -= 1;
        read
    }

    fn array(&mut self, array: &JsArray<'js>, index: usize) -> Result<Value> {
        // `JsArray::len` stops at 2^31
        let length = match properties::own(array.as_object(), Key::Name("length"))? {
            Found::Data(length) => length.as_number().unwrap_or(0.0) as usize,
            Found::Missing | Found::Code(_) => 0,
        };
        self.spend(length, 0)?;
        let mut read = Array::with_capacity(length);
        for place in 0..length {
            self.home = None;
            let segment = Segment::Index(place as u32);
            match properties::own(array.as_object(), Key::Index(place as u32))? {
                Found::Missing => read.push_hole(),
                Found::Data(element) => read.push(self.read(&element, Some((index, segment)))?),
                Found::Code(_) => return Err(self.accessor(&Some((index, segment)))),
            }
        }
        Ok(Value::Array(read))
    }

    fn object(&mut self, object: &JsObject<'js>, index: usize) -> Result<Value> {
        let mut read = Object::new();
        for key in object.own_keys::<Js>(Filter::new().string().enum_only()) {
            let key = key?;
            let found = properties::own(object, Key::Listed(&key))?;
            let key = self.text(&key)?;
            self.home = self.held_by.map(|_| object.clone());
            let place = Some((index, Segment::Key(key.clone())));
            match found {
                Found::Missing => {}
                Found::Data(member) => {
                    let member = self.read(&member, place)?;
                    read.insert(key, member);
                }
                Found::Code(_) => return Err(self.accessor(&place)),
            }
        }
        Ok(Value::Object(read))
    }

    fn error(&mut self, error: &JsObject<'js>, at: &Slot) -> Result<Value> {
        let name = self.error_text(error, "name", "Error", at)?;
        let message = self.error_text(error, "message", "", at)?;
        // references in a cause start from the cause; the depth bounds a cause that contains its own error
        let deeper = self.depth + DEPTH / 16;
        let path = format!("{}.cause", self.path(at));
        let cause = match properties::inherited(error, "cause")? {
            Found::Data(cause) if deeper < DEPTH => read_root(self.prelude, self.budget, None, deeper, path, &cause)?,
            Found::Data(_) | Found::Missing => Value::Undefined,
            Found::Code(_) => return Err(self.accessor_at(&path)),
        };
        Ok(Value::Error(Box::new(ErrorValue { name, message, cause })))
    }

    /// Returns the name or the message of an error.
    fn error_text(&mut self, error: &JsObject<'js>, key: &'static str, default: &str, at: &Slot) -> Result<String> {
        let path = format!("{}.{key}", self.path(at));
        let found = match properties::inherited(error, key)? {
            // a locked realm has its own values behind getters, which are no code of the caller
            Found::Code(getter) => {
                match self.prelude.function("lockedValue")?.call::<_, Vec<Js>>((getter.clone(),))?.pop() {
                    Some(value) => Found::Data(value),
                    None => Found::Code(getter),
                }
            }
            found => found,
        };
        match found {
            Found::Missing => Ok(default.to_owned()),
            Found::Data(text) if text.is_undefined() => Ok(default.to_owned()),
            // converting an object would run its `toString`
            Found::Data(text) if text.is_object() || text.is_symbol() => {
                let foreign = Foreign { what: "not a string", instead: "an error whose name and message are strings" };
                Err(self.unsendable_at(&path, &foreign))
            }
            Found::Data(text) => self.text(&text),
            Found::Code(_) => Err(self.accessor_at(&path)),
        }
    }

    fn function(&mut self, value: &Js<'js>, at: &Slot) -> Result<Value> {
        let source: Js = self.prelude.function("sourceOf")?.call((value.clone(),))?;
        let source = self.text(&source)?;
        match source.split_at_checked(1) {
            Some(("n", path)) => Ok(Value::Native(path.into())),
            Some((_, source)) => match self.prelude.expression(source)? {
                Some(expression) => self.hold(Function::new(expression), value).map(Value::Function),
                None => {
                    let what = "a method that uses `super` or private names";
                    Err(self.unsendable(at, &Foreign { what, instead: "a function that does without its class" }))
                }
            },
            None => {
                let what = "a native or bound function, which has no source text";
                Err(self.unsendable(at, &Foreign { what, instead: "a function that calls it" }))
            }
        }
    }

    /// Keeps a function for the node, if its value is one that the node holds.
    fn hold(&mut self, function: Function, value: &Js<'js>) -> Result<Function> {
        let Some(account) = self.held_by else { return Ok(function) };
        let Prelude { realm, originals, .. } = self.prelude;
        let number = originals.keep(self.prelude.ctx(), *realm, account, value, self.home.as_ref());
        let number = number.map_err(|why| Exception::throw_range(self.prelude.ctx(), &why))?;
        Ok(function.with_original(Arc::new(Original::new(number))))
    }

    // ---- what cannot be sent ----

    /// Returns the path to a place, as JavaScript.
    fn path(&self, at: &Slot) -> String {
        let mut path = self.base.clone();
        let Some((parent, last)) = at else { return path };
        for segment in path_to(&self.containers, *parent).iter().chain([last]) {
            match segment {
                Segment::Index(index) => path.push_str(&format!("[{index}]")),
                Segment::Key(key) if is_name(key) => path.push_str(&format!(".{key}")),
                Segment::Key(key) => path.push_str(&format!("[{key:?}]")),
            }
        }
        path
    }

    fn unsendable(&self, at: &Slot, foreign: &Foreign) -> Error {
        self.unsendable_at(&self.path(at), foreign)
    }

    fn unsendable_at(&self, path: &str, Foreign { what, instead }: &Foreign) -> Error {
        let place = if path.is_empty() { "the value".to_owned() } else { format!("the value at {path}") };
        let message = format!("{place} is {what}, which cannot be sent; send {instead} instead");
        Exception::throw_type(self.prelude.ctx(), &message)
    }

    fn accessor(&self, at: &Slot) -> Error {
        self.accessor_at(&self.path(at))
    }

    fn accessor_at(&self, path: &str) -> Error {
        let instead = "its value, for example in a copy {...object}; reading a value does not call it";
        self.unsendable_at(path, &Foreign { what: "a getter or setter", instead })
    }

    /// Returns the text of a value, which is converted to a string if it is none.
    fn text(&mut self, value: &Js<'js>) -> Result<String> {
        let coerced;
        let string = match value.as_string() {
            Some(string) => string,
            None => {
                coerced = value.get::<Coerced<rquickjs::String>>()?.0;
                &coerced
            }
        };
        let text = match string.to_string() {
            // Rust cannot represent a lone surrogate
            Err(Error::Utf8(_)) => {
                let whole: rquickjs::String = self.prelude.function("wellFormed")?.call((string.clone(),))?;
                whole.to_string()?
            }
            text => text?,
        };
        self.spend(0, text.len())?;
        Ok(text)
    }

    /// Makes a reference to a container that was read before. On the wire its path begins at the root, so that is what it
    /// costs, however close the container is.
    fn refer(&mut self, target: usize, at: Slot) -> Result<Value> {
        self.spend(0, self.containers[target].path_bytes)?;
        let mut path = Vec::new();
        let mut here = at.map_or(target, |(parent, _)| parent);
        let mut there = target;
        let mut up = 1;
        // climbs from both ends to the innermost container that holds both
        while here != there {
            let from = &self.containers[here];
            let to = &self.containers[there];
            let levels = (from.level, to.level);
            if levels.0 >= levels.1 {
                up += 1;
                here = from.parent;
            }
            if levels.1 >= levels.0 {
                path.extend(to.segment.clone());
                there = to.parent;
            }
        }
        path.reverse();
        self.spend(path.len(), 0)?;
        Ok(Value::Reference(Reference { up, path }))
    }
}

/// The least number of bytes that a step of a path takes on the wire: the quoted key in a string, or the index.
fn bytes_of(segment: &Segment) -> usize {
    match segment {
        Segment::Key(key) => key.len() + "\"\\\"\\\"\",".len(),
        Segment::Index(_) => "0,".len(),
    }
}

/// Returns the path from the root to a container.
fn path_to(containers: &[Container], mut index: usize) -> Vec<Segment> {
    let mut path = Vec::new();
    while let Some(Container { parent, segment: Some(segment), .. }) = containers.get(index) {
        path.push(segment.clone());
        index = *parent;
    }
    path.reverse();
    path
}

/// Returns whether a key can follow a dot.
fn is_name(key: &str) -> bool {
    let is_letter = |c: char| c.is_alphabetic() || c == '_' || c == '$';
    key.chars().next().is_some_and(is_letter) && key.chars().all(|c| is_letter(c) || c.is_numeric())
}
