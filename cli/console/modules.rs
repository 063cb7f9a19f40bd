//! `require` of a program's own files.
//!
//! The engine reads no files. This program therefore looks for the paths in the script's text, and hands the files to the script's realm
//! before it begins. Shipped functions run in other realms, and see none of them.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use chinwag::{CallError, NodeHandle, Script};
use serde_json::json;

use super::errors::uncaught;
use crate::options::files;

/// What Node.js appends to a path until it finds a file.
const SUFFIXES: [&str; 5] = ["", ".js", ".json", "/index.js", "/index.json"];

/// A function that replaces `require`. It takes the files that the script requires, by the names that it uses.
const LOADER: &str = "(links) => {
    const builtIn = require;
    const files = new Map();
    globalThis[Symbol.for('chinwag.define')] = (path, folder, links, run) => void files.set(path, {folder, links, run});
    const load = (path) => {
        const file = files.get(path);
        if (file.module) return file.module.exports;
        const module = file.module = {id: path, filename: path, exports: {}};
        try {
            file.run.call(module.exports, module.exports, requiring(file.links), module, path, file.folder);
        } catch (error) {
            delete file.module;
            throw error;
        }
        return module.exports;
    };
    const requiring = (links) => (name) => {
        if (Object.hasOwn(links, name)) return load(links[name]);
        try {
            return builtIn(name);
        } catch (error) {
            if (error?.code === 'MODULE_NOT_FOUND') error.message += ', and files that exist and whose path is written out';
            throw error;
        }
    };
    globalThis.require = requiring(links);
}";

/// The files that a text requires, by the names that it uses.
struct Links(BTreeMap<String, PathBuf>);

impl Links {
    fn of(source: &str, folder: &Path) -> Links {
        Links(required_paths(source).filter_map(|name| Some((name.to_owned(), resolve(name, folder)?))).collect())
    }

    fn to_json(&self) -> serde_json::Value {
        self.0.iter().map(|(name, file)| (name.clone(), json!(file.to_string_lossy()))).collect()
    }
}

/// Provides the files that a script requires, directly or indirectly. A file that cannot be used fails only when it is required.
pub(super) async fn provide(node: &NodeHandle, file: &Path, source: &str) -> Result<(), CallError> {
    let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
    let links = Links::of(source, folder_of(&file));
    node.evaluate(Script::named("chinwag:prelude", format!("({LOADER})({})", links.to_json()))).await?;
    let mut wanted = Vec::from_iter(links.0.into_values());
    let mut provided = BTreeSet::new();
    while let Some(file) = wanted.pop() {
        if !provided.insert(file.clone()) {
            continue;
        }
        let code = read_code(&file).unwrap_or_else(|why| throwing(&why));
        let links = Links::of(&code, folder_of(&file));
        if let Err(why) = node.evaluate(definition(&file, &links, &code)).await {
            let why = format!("cannot load {}: {}", file.display(), uncaught(&why));
            node.evaluate(definition(&file, &links, &throwing(&why))).await?;
        }
        wanted.extend(links.0.into_values());
    }
    Ok(())
}

fn folder_of(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new(""))
}

/// Returns the paths in calls such as `require('./file.js')`. It also finds those in comments, which does no harm.
fn required_paths(source: &str) -> impl Iterator<Item = &str> {
    source.match_indices("require").filter_map(|(at, word)| {
        let argument = source[at + word.len()..].trim_start().strip_prefix('(')?.trim_start();
        let quote = argument.chars().next().filter(|quote| "'\"`".contains(*quote))?;
        let (name, _) = argument[1..].split_once(quote)?;
        let is_path = matches!(name.split('/').next(), Some("." | "..")) || Path::new(name).is_absolute();
        let is_built_in = matches!(name.rsplit('/').next(), Some("distribution" | "distribution.js"));
        (is_path && !is_built_in).then_some(name)
    })
}

fn resolve(name: &str, folder: &Path) -> Option<PathBuf> {
    let mut candidates = SUFFIXES.iter().map(|suffix| folder.join(format!("{name}{suffix}")));
    candidates.find(|file| file.is_file())?.canonicalize().ok()
}

/// Reads a file as the body of a function.
fn read_code(file: &Path) -> Result<String, String> {
    let text = files::text(file)?;
    if file.extension().is_some_and(|extension| extension == "json") {
        return Ok(format!("module.exports = JSON.parse({});", json!(text)));
    }
    Ok(if text.starts_with("#!") { format!("//{text}") } else { text })
}

fn throwing(message: &str) -> String {
    format!("throw new Error({});", json!(message))
}

/// Returns the script that hands a file to the loader. The code keeps the numbers of its lines.
fn definition(file: &Path, links: &Links, code: &str) -> Script {
    let path = json!(file.to_string_lossy());
    let folder = json!(folder_of(file).to_string_lossy());
    let links = links.to_json();
    let function = format!("function (exports, require, module, __filename, __dirname) {{{code}\n}}");
    let source = format!("globalThis[Symbol.for('chinwag.define')]({path}, {folder}, {links}, {function})");
    Script::named(file.display().to_string(), source)
}
