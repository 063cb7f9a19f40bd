//! Values in the files of a folder.
//!
//! ```text
//! FOLDER/HASH        a line with the group and the key, as a JSON array; then the value, in the wire format
//! FOLDER/HASH.new    a value that is being written; renamed when it is whole, so that no file is ever half a value
//! ```
//!
//! The hash is that of the first line. So a key of any text names one file in this folder, and no other.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, BufRead, BufReader, Read},
    path::PathBuf,
};

use chinwag_actors::load::Fill;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Nid,
    value::{Array, Value},
    wire::{self, Limits},
};

use crate::replace::{create_folder, remove_file, replace_file};

/// The longest value, in bytes of its text. A message cannot be longer either.
const VALUE: usize = 8 << 20;

/// The longest group and key together, in bytes.
const MAX_NAME_BYTES: usize = 4 << 10;

/// The most values, a guess: reading their names at the start takes about a second.
const VALUES: usize = 65_536;

/// The most bytes of all files together, a guess.
const TOTAL: u64 = 1 << 30;

/// Where a value is.
pub(super) struct Location {
    pub gid: String,
    pub key: String,
}

/// The values in a folder.
pub(super) struct Folder {
    path: PathBuf,
    /// `None` until the folder is needed.
    contents: Option<Contents>,
}

#[derive(Default)]
struct Contents {
    /// The sizes of files, by group and key.
    groups: BTreeMap<String, BTreeMap<String, u64>>,
    values: usize,
    bytes: u64,
}

impl Folder {
    pub(super) fn new(path: PathBuf) -> Folder {
        Folder { path, contents: None }
    }

    /// Returns how full the folder is, or nothing if it has not been read.
    pub(super) fn load(&self) -> Vec<(&'static str, Fill)> {
        let Some(Contents { values, bytes, .. }) = self.contents else { return Vec::new() };
        vec![
            ("store.values", Fill { held: values as u64, most: VALUES as u64 }),
            ("store.fileBytes", Fill { held: bytes, most: TOTAL }),
        ]
    }

    /// Returns the value at a place.
    pub(super) fn get(&mut self, place: &Location) -> Result<Value, CallError> {
        if self.contents()?.size(place).is_none() {
            return Err(missing(place));
        }
        let mut file = BufReader::new(fs::File::open(self.file(place)).map_err(|why| self.failed(&why))?);
        let mut text = Vec::new();
        read_name(&mut file).and_then(|_| file.read_to_end(&mut text)).map_err(|why| self.failed(&why))?;
        let mut limits = Limits::default();
        limits.bytes = VALUE;
        wire::decode(&text, &limits)
            .map_err(|why| CallError::other(format!("the file of {:?} is damaged: {why}", place.key)))
    }

    /// Returns the keys of a group, in order.
    pub(super) fn keys(&mut self, gid: &str) -> Result<Value, CallError> {
        let keys = self.contents()?.groups.get(gid).into_iter().flat_map(BTreeMap::keys);
        Ok(keys.map(|key| Value::from(key.as_str())).collect::<Vec<Value>>().into())
    }

    /// Puts a value at a place, instead of the one that is there.
    pub(super) fn put(&mut self, place: &Location, value: &Value) -> Result<(), CallError> {
        let rejected = |why: String| CallError::argument("store.put", 1, "value", why);
        let text = wire::encode_within(value, VALUE).map_err(|why| rejected(why.to_string()))?;
        let name = name(place);
        if name.len() > MAX_NAME_BYTES {
            return Err(CallError::argument(
                "store.put",
                2,
                "key",
                format!("a key has at most {MAX_NAME_BYTES} bytes"),
            ));
        }
        let bytes = (name.len() + 1 + text.len()) as u64;
        let contents = self.contents()?;
        let replaced = contents.size(place);
        if replaced.is_none() && contents.values >= VALUES {
            return Err(CallError::new(ErrorKind::Busy, format!("the store keeps at most {VALUES} values")));
        }
        if contents.bytes - replaced.unwrap_or(0) + bytes > TOTAL {
            return Err(CallError::new(ErrorKind::Busy, format!("the store keeps at most {TOTAL} bytes")));
        }
        let file = self.file(place);
        let new = self.file(place).with_extension("new");
        let content = [name.as_bytes(), b"\n", text.as_bytes()].concat();
        replace_file(&file, &new, &content).map_err(|why| self.failed(&why))?;
        self.contents()?.set(place, bytes);
        Ok(())
    }

    /// Adds a value, or each element of an array, to the list at a place. Returns the list.
    pub(super) fn append(&mut self, place: &Location, value: Value) -> Result<Value, CallError> {
        let mut list = match self.contents()?.size(place).map(|_| self.get(place)).transpose()? {
            None => Array::new(),
            Some(Value::Array(list)) => list,
            Some(single) => [single].into_iter().collect(),
        };
        match &value {
            Value::Array(more) => {
                let mut parts = value.parts();
                for index in 0..more.len() {
                    // an element may refer to another one
                    let index = u32::try_from(index).unwrap_or(u32::MAX);
                    list.push(parts.extract(&[index.into()]).map_err(|why| CallError::other(why.to_string()))?);
                }
            }
            _ => list.push(value),
        }
        let list = Value::Array(list);
        self.put(place, &list)?;
        Ok(list)
    }

    /// Removes the value at a place, and returns it.
    pub(super) fn del(&mut self, place: &Location) -> Result<Value, CallError> {
        let value = self.get(place)?;
        let file = self.file(place);
        let removed = remove_file(&file);
        // the file is gone even if only its folder could not be synchronized
        if !file.exists() {
            self.contents()?.remove(place);
        }
        removed.map(|()| value).map_err(|why| self.failed(&why))
    }

    fn file(&self, place: &Location) -> PathBuf {
        self.path.join(Nid::of_json(&name(place)).to_string())
    }

    fn failed(&self, why: &io::Error) -> CallError {
        CallError::other(format!("the folder {} cannot be used: {why}", self.path.display()))
    }

    /// Returns what the folder holds. Reads it the first time.
    fn contents(&mut self) -> Result<&mut Contents, CallError> {
        if self.contents.is_none() {
            self.contents = Some(self.read().map_err(|why| self.failed(&why))?);
        }
        Ok(self.contents.get_or_insert_default())
    }

    fn read(&self) -> io::Result<Contents> {
        create_folder(&self.path)?;
        let mut contents = Contents::default();
        for entry in fs::read_dir(&self.path)? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "new") {
                // its node ended while it wrote
                fs::remove_file(&path)?;
                continue;
            }
            let file = fs::File::open(&path)?;
            let bytes = file.metadata()?.len();
            let named = read_name(&mut BufReader::new(file)).ok().and_then(|name| place(&name));
            match named.filter(|place| self.file(place) == path) {
                Some(place) => contents.set(&place, bytes),
                None => log::warn!(target: "chinwag::store", "{} is no file of the store", path.display()),
            }
        }
        Ok(contents)
    }
}

impl Contents {
    fn size(&self, place: &Location) -> Option<u64> {
        self.groups.get(&place.gid)?.get(&place.key).copied()
    }

    fn set(&mut self, place: &Location, bytes: u64) {
        self.remove(place);
        self.groups.entry(place.gid.clone()).or_default().insert(place.key.clone(), bytes);
        self.values += 1;
        self.bytes += bytes;
    }

    fn remove(&mut self, place: &Location) {
        let Some(keys) = self.groups.get_mut(&place.gid) else { return };
        if let Some(bytes) = keys.remove(&place.key) {
            self.values -= 1;
            self.bytes -= bytes;
        }
        if keys.is_empty() {
            self.groups.remove(&place.gid);
        }
    }
}

/// Returns the first line of a file.
fn name(Location { gid, key }: &Location) -> String {
    serde_json::json!([gid, key]).to_string()
}

/// Reads the first line of a file.
fn read_name(file: &mut impl BufRead) -> io::Result<String> {
    let mut name = String::new();
    file.take(MAX_NAME_BYTES as u64 + 1).read_line(&mut name)?;
    match name.pop() {
        Some('\n') => Ok(name),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Returns the place that the first line of a file names.
fn place(name: &str) -> Option<Location> {
    let (gid, key) = serde_json::from_str(name).ok()?;
    Some(Location { gid, key })
}

fn missing(place: &Location) -> CallError {
    CallError::new(
        ErrorKind::NotFound,
        format!("the store has no value with the key {:?} in group {}", place.key, place.gid),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(gid: &str, key: &str) -> Location {
        Location { gid: gid.to_owned(), key: key.to_owned() }
    }

    #[test]
    fn any_key_names_one_file_in_the_folder_and_values_outlive_the_process() {
        let root = std::env::temp_dir().join(format!("chinwag-folder-{}", std::process::id()));
        let path = root.join("node");
        let mut folder = Folder::new(path.clone());
        let keys = [
            "",
            ".",
            "..",
            "../out",
            "/etc/passwd",
            "a/b",
            "a\\b",
            "NUL",
            "a\n[\"b\"]",
            "\0",
            "\u{1f426}",
            &"k".repeat(3_000),
        ];
        for (number, key) in (0_u32..).zip(keys) {
            folder.put(&at("local", key), &Value::from(number)).unwrap();
            folder.put(&at("g", key), &Value::from(number + 100)).unwrap();
        }
        assert!(folder.put(&at("local", &"k".repeat(5_000)), &Value::Null).is_err());
        assert_eq!(fs::read_dir(&root).unwrap().count(), 1, "nothing is outside of the folder");
        assert_eq!(fs::read_dir(&path).unwrap().count(), 2 * keys.len());
        // what another process left behind is no value
        fs::write(path.join("half.new"), "[\"local\",\"half\"]\n{").unwrap();
        fs::write(path.join("stray"), "[\"local\",\"stray\"]\n1").unwrap();

        let mut folder = Folder::new(path.clone());
        let mut sorted: Vec<Value> = keys.iter().map(|key| Value::from(*key)).collect();
        sorted.sort_by_key(|key| key.as_str().map(str::to_owned));
        assert_eq!(folder.keys("local").unwrap(), Value::from(sorted));
        for (number, key) in (0_u32..).zip(keys) {
            assert_eq!(folder.get(&at("local", key)).unwrap(), Value::from(number), "{key:?}");
            assert_eq!(folder.del(&at("g", key)).unwrap(), Value::from(number + 100), "{key:?}");
            assert_eq!(folder.get(&at("g", key)).unwrap_err().kind, ErrorKind::NotFound);
        }
        assert_eq!(folder.contents().unwrap().values, keys.len());
        fs::remove_dir_all(&root).unwrap();
    }

    #[test]
    fn a_store_holds_a_bounded_number_of_bytes_and_values() {
        let root = std::env::temp_dir().join(format!("chinwag-bounds-{}", std::process::id()));
        let mut folder = Folder::new(root.clone());
        let long = Value::from("x".repeat(VALUE));
        assert_eq!(folder.put(&at("local", "long"), &long).unwrap_err().kind, ErrorKind::BadArgument);
        folder.put(&at("local", "first"), &Value::from(1)).unwrap();
        folder.contents().unwrap().bytes = TOTAL;
        assert_eq!(folder.put(&at("local", "more"), &Value::Null).unwrap_err().kind, ErrorKind::Busy);
        let contents = folder.contents().unwrap();
        contents.bytes = 100;
        contents.values = VALUES;
        assert_eq!(folder.put(&at("local", "more"), &Value::Null).unwrap_err().kind, ErrorKind::Busy);
        // one value for another
        folder.put(&at("local", "first"), &Value::from(2)).unwrap();
        fs::remove_dir_all(&root).unwrap();
    }
}
