//! What the libraries' public items must be, so that versions of their dependencies and new fields break no user.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use syn::{
    Fields, ImplItem, Item, ItemImpl, Signature, UseTree, Visibility,
    visit::{self, Visit},
};

/// The folders of the libraries.
const LIBRARIES: [&str; 6] = ["protocol", "actors", "scripts", "src", "simulation", "entities"];

/// Crates before version 1 whose types may be public: applications offer the actors and messages of `actix` to other nodes.
const PUBLIC: [&str; 1] = ["actix"];

/// The trait of such a crate that public types may implement: every library that takes a stream takes this one.
const STREAM: &str = "Stream";

/// Structs that are configurations under other names.
const CONFIGURATIONS: [&str; 4] = ["Environment", "Heap", "Launched", "CallContext"];

fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() && !["tests", "examples"].contains(&name.as_str()) {
            sources(&path, found);
        } else if name.ends_with(".rs") && name != "tests.rs" {
            found.push(path);
        }
    }
}

/// The crates before version 1 that the libraries depend on, as their manifests name them.
fn unstable() -> BTreeSet<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut unstable = BTreeSet::new();
    for manifest in [
        "protocol/Cargo.toml",
        "actors/Cargo.toml",
        "scripts/Cargo.toml",
        "Cargo.toml",
        "simulation/Cargo.toml",
        "entities/Cargo.toml",
    ] {
        let text = fs::read_to_string(root.join(manifest)).unwrap();
        let mut is_shipped = false;
        for line in text.lines() {
            if line.starts_with('[') {
                // the versions of this project's own crates are in the table of the workspace
                is_shipped = line.ends_with("dependencies]") && !line.contains("dev-") && !line.contains("workspace");
            }
            let Some((name, requirement)) = line.split_once(" = ").filter(|_| is_shipped) else { continue };
            if requirement.starts_with("\"0.") || requirement.contains("version = \"0.") {
                unstable.insert(name.replace('-', "_"));
            }
        }
    }
    for name in &PUBLIC {
        assert!(unstable.remove(*name), "{name} has a version 1, or is no dependency");
    }
    assert!(unstable.contains("log") && unstable.contains("rand"), "{unstable:?}");
    unstable
}

/// The items of the libraries, by file. Only the files whose text is wanted are parsed.
fn files(is_wanted: impl Fn(&str) -> bool) -> Vec<(PathBuf, Vec<Item>)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found = Vec::new();
    for library in LIBRARIES {
        sources(&root.join(library), &mut found);
    }
    assert!(found.len() > 100, "{} files", found.len());
    let parse = |path: PathBuf| {
        let text = fs::read_to_string(&path).unwrap();
        is_wanted(&text).then(|| (path, syn::parse_file(&text).unwrap().items))
    };
    found.into_iter().filter_map(parse).collect()
}

fn is_configuration(name: &str) -> bool {
    name.ends_with("Config") || name.ends_with("Settings") || CONFIGURATIONS.contains(&name)
}

#[test]
fn public_settings_can_gain_fields() {
    let mut checked = 0;
    let declares_one = |text: &str| {
        text.split("pub struct ").filter_map(|rest| rest.split([' ', '<', '(']).next()).any(is_configuration)
    };
    for (path, items) in files(declares_one) {
        for item in items {
            let Item::Struct(item) = item else { continue };
            let name = item.ident.to_string();
            let has_public_fields = item.fields.iter().any(|field| matches!(field.vis, Visibility::Public(_)));
            if !is_configuration(&name) || !has_public_fields || !matches!(item.vis, Visibility::Public(_)) {
                continue;
            }
            let open = item.attrs.iter().any(|attribute| attribute.path().is_ident("non_exhaustive"));
            assert!(open, "{}: {name} is not #[non_exhaustive]", path.display());
            checked += 1;
        }
    }
    assert!(checked >= 9, "only {checked} configurations were found");
}

/// Collects the names that an import introduces.
fn introduced(tree: &UseTree, names: &mut BTreeSet<String>) {
    match tree {
        UseTree::Path(path) => introduced(&path.tree, names),
        UseTree::Group(group) => group.items.iter().for_each(|tree| introduced(tree, names)),
        UseTree::Name(name) => drop(names.insert(name.ident.to_string())),
        UseTree::Rename(name) => drop(names.insert(name.rename.to_string())),
        UseTree::Glob(_) => {}
    }
}

/// The paths in a signature that begin in an unstable crate.
struct Named<'a> {
    unstable: &'a BTreeSet<String>,
    imported: &'a BTreeSet<String>,
    /// The public types of the file.
    public: &'a BTreeSet<String>,
    found: Vec<String>,
}

/// Whether an item is public for the crates of this project only, which its documentation then does not show.
fn is_hidden(attributes: &[syn::Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        attribute.path().is_ident("doc") && attribute.parse_args::<syn::Ident>().is_ok_and(|word| word == "hidden")
    })
}

/// Returns the name of an item, if it is a public type.
fn public_type(item: &Item) -> Option<String> {
    let (visibility, name) = match item {
        Item::Struct(item) => (&item.vis, &item.ident),
        Item::Enum(item) => (&item.vis, &item.ident),
        _ => return None,
    };
    matches!(visibility, Visibility::Public(_)).then(|| name.to_string())
}

impl<'ast> Visit<'ast> for Named<'_> {
    fn visit_path(&mut self, path: &'ast syn::Path) {
        let first = path.segments.first().map(|segment| segment.ident.to_string()).unwrap_or_default();
        if self.unstable.contains(&first) || self.imported.contains(&first) {
            self.found
                .push(path.segments.iter().map(|segment| segment.ident.to_string()).collect::<Vec<_>>().join("::"));
        }
        visit::visit_path(self, path);
    }
}

impl Named<'_> {
    fn fields(&mut self, fields: &Fields) {
        fields
            .iter()
            .filter(|field| matches!(field.vis, Visibility::Public(_)))
            .for_each(|field| self.visit_type(&field.ty));
    }

    fn signature(&mut self, visibility: &Visibility, signature: &Signature) {
        if matches!(visibility, Visibility::Public(_)) {
            self.visit_signature(signature);
        }
    }

    fn implementation(&mut self, item: &ItemImpl) {
        if let Some((of, _)) = &item.trait_
            && let syn::Type::Path(implements) = &*item.self_ty
            && implements.path.segments.last().is_some_and(|name| self.public.contains(&name.ident.to_string()))
            && !is_hidden(&item.attrs)
            && !of.is_ident(STREAM)
        {
            self.visit_path(of);
        }
        for item in &item.items {
            if let ImplItem::Fn(function) = item {
                self.signature(&function.vis, &function.sig);
            }
        }
    }

    fn item(&mut self, item: &Item) {
        match item {
            Item::Struct(item) if matches!(item.vis, Visibility::Public(_)) => self.fields(&item.fields),
            Item::Enum(item) if matches!(item.vis, Visibility::Public(_)) => self.visit_item_enum(item),
            Item::Type(item) if matches!(item.vis, Visibility::Public(_)) => self.visit_item_type(item),
            Item::Trait(item) if matches!(item.vis, Visibility::Public(_)) => {
                item.items.iter().for_each(|item| {
                    if let syn::TraitItem::Fn(function) = item {
                        self.visit_signature(&function.sig);
                    }
                });
            }
            Item::Fn(item) => self.signature(&item.vis, &item.sig),
            Item::Impl(item) => self.implementation(item),
            _ => {}
        }
    }
}

#[test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
fn public_signatures_name_no_type_of_an_unstable_crate() {
    let unstable = unstable();
    let mentions_one = |text: &str| unstable.iter().any(|name| text.contains(&format!("{name}::")));
    for (path, items) in files(mentions_one) {
        let mut imported = BTreeSet::new();
        for item in &items {
            if let Item::Use(item) = item
                && let UseTree::Path(path) = &item.tree
                && unstable.contains(&path.ident.to_string())
            {
                introduced(&path.tree, &mut imported);
            }
        }
        let public = items.iter().filter_map(public_type).collect();
        let mut named = Named { unstable: &unstable, imported: &imported, public: &public, found: Vec::new() };
        for item in &items {
            named.item(item);
        }
        assert!(named.found.is_empty(), "{} names {:?}", path.display(), named.found);
    }
}
