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

/// What Node.js appends to a path until it finds a file, and the files that it then looks for in a folder of that path.
const SUFFIXES: [&str; 3] = ["", ".js", ".json"];
const INDEXES: [&str; 2] = ["index.js", "index.json"];

/// A function that replaces `require`.
const LOADER: &str = include_str!("loader.js");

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
    let program = file.canonicalize().unwrap_or_else(|_| PathBuf::from("[stdin]"));
    let links = Links::of(source, folder_of(&program));
    let mut described = describe(&program, &links);
    described["hasModule"] = json!(!runs_unless_module(source));
    described["sharedNames"] = json!(Vec::from_iter(properties_of_global(source)));
    node.evaluate(Script::named("chinwag:prelude", format!("{LOADER}({described})"))).await?;
    let mut wanted = Vec::from_iter(links.0.into_values());
    let mut provided = BTreeSet::from([program]);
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
    file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Describes a file to the loader.
fn describe(file: &Path, links: &Links) -> serde_json::Value {
    json!({"path": file.to_string_lossy(), "folder": folder_of(file).to_string_lossy(), "links": links.to_json()})
}

/// Returns whether a program takes a missing `module` as the only sign that it is the program, and not a required file.
fn runs_unless_module(source: &str) -> bool {
    let text = source.split_whitespace().collect::<String>().replace("===", "==").replace('"', "'");
    text.contains("typeofmodule=='undefined'") && !text.contains("require.main") && !text.contains("module.parent")
}

/// Returns the names in expressions such as `global.name`.
fn properties_of_global(source: &str) -> BTreeSet<&str> {
    let is_of_name = |letter: char| letter.is_alphanumeric() || letter == '_' || letter == '$';
    let rests = ["global.", "globalThis."].into_iter().flat_map(|object| source.split(object).skip(1));
    rests.filter_map(|rest| rest.split(|letter| !is_of_name(letter)).next()).collect()
}

/// Returns the paths in calls such as `require('./file.js')`. It also finds those in comments, which does no harm.
fn required_paths(source: &str) -> impl Iterator<Item = &str> {
    source.match_indices("require").filter_map(|(at, word)| {
        let rest = &source[at + word.len()..];
        let argument = rest.trim_prefix(".resolve").trim_start().strip_prefix('(')?.trim_start();
        let quote = argument.chars().next().filter(|quote| "'\"`".contains(*quote))?;
        let (name, _) = argument[1..].split_once(quote)?;
        let is_path = matches!(name.split('/').next(), Some("." | "..")) || Path::new(name).is_absolute();
        let is_built_in = matches!(name.rsplit('/').next(), Some("distribution" | "distribution.js"));
        (is_path && !is_built_in).then_some(name)
    })
}

/// Finds the file that a name stands for, in the order of Node.js.
fn resolve(name: &str, folder: &Path) -> Option<PathBuf> {
    let path = folder.join(name);
    let file = with_suffix(&path).or_else(|| main_of_package(&path)).or_else(|| index_of(&path));
    file?.canonicalize().ok()
}

fn with_suffix(path: &Path) -> Option<PathBuf> {
    let candidates = SUFFIXES.iter().map(|suffix| {
        let mut name = path.as_os_str().to_owned();
        name.push(suffix);
        PathBuf::from(name)
    });
    candidates.into_iter().find(|file| file.is_file())
}

fn index_of(folder: &Path) -> Option<PathBuf> {
    INDEXES.iter().map(|index| folder.join(index)).find(|file| file.is_file())
}

/// Returns the file that `main` names in the `package.json` of a folder.
fn main_of_package(folder: &Path) -> Option<PathBuf> {
    let package: serde_json::Value = serde_json::from_str(&files::text(&folder.join("package.json")).ok()?).ok()?;
    let main = folder.join(package.get("main")?.as_str()?);
    with_suffix(&main).or_else(|| index_of(&main))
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
    let function = format!("function (exports, require, module, __filename, __dirname) {{{code}\n}}");
    let scope = "with (globalThis) with (this[Symbol.for('chinwag.overlay')])";
    let source = format!("{scope} this[Symbol.for('chinwag.define')]({}, {function})", describe(file, links));
    Script::named(file.display().to_string(), source)
}
