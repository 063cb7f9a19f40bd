//! Reads a source in every way in which a node reads sources, for the fuzz target `scripts` and its corpus.

use rquickjs::{Context, Runtime};

use super::{
    declarations, is_unfinished,
    parameters::{expression, parameters},
    syntax::Syntax,
    unfinished::compile,
};

/// Reads a source as that of a function, and as a line of a prompt.
///
/// # Panics
/// If what is made of the source is not JavaScript, or has other parameters.
#[allow(clippy::expect_used, reason = "it is a test")]
pub fn scan(source: &str) {
    let runtime = Runtime::new().expect("an engine");
    let context = Context::full(&runtime).expect("a context");
    context.with(|ctx| {
        let counted = parameters(&Syntax::new(&ctx), source);
        let made = expression(&Syntax::new(&ctx), source);
        if let Some(made) = made.filter(|made| made != source) {
            assert!(Syntax::new(&ctx).accepts(&["(", &made, "\n)"]), "{made:?}");
            assert_eq!(parameters(&Syntax::new(&ctx), &made), counted, "{made:?}");
        }
        if compile(&ctx, source).is_ok() {
            let line = declarations::script(&ctx, source);
            assert!(compile(&ctx, &line.text).is_ok(), "{line:?}");
        }
    });
    let _ = is_unfinished(source);
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    #[test]
    fn what_is_made_of_every_source_in_the_corpus_is_javascript() {
        let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus/scripts");
        let mut count = 0;
        for input in fs::read_dir(corpus).unwrap() {
            let source = fs::read(input.unwrap().path()).unwrap();
            if let Ok(source) = String::from_utf8(source) {
                super::scan(&source);
                count += 1;
            }
        }
        assert!(count > 0);
    }
}
