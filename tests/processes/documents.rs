//! The documents: their commands print what they show, their Rust is that of the examples, and the tests that they name exist.
//!
//! ```text
//! ```console           commands after `$ `, and what they print
//! ```console again     the same, for a command that prints it after a moment: it is repeated until then
//! ```js                typed at the prompt that `chinwag repl` has opened; the next ```text is what it prints
//! ```rust,ignore       lines of a file in `examples/`, or a whole file in `tutorial/`
//! ```
//!
//! Order, log lines and long numbers do not count.

use std::{
    collections::BTreeSet,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
    process::{ChildStdin, Command, Stdio},
    time::{Duration, Instant},
};

use crate::support::{
    needs::has_programs,
    process::{OwnedChild, PROGRAM, StreamReader, is_unshared, unshared},
    wait_for,
};

/// How long a command that is repeated has time to print what it should.
const MOMENT: Duration = Duration::from_millis(300);

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

pub(crate) fn read(file: &str) -> String {
    fs::read_to_string(root().join(file)).unwrap_or_else(|why| panic!("{file}: {why}"))
}

/// Every Rust file in these folders: its path from the root, and its text.
fn sources(folders: &[&str]) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut folders: Vec<PathBuf> = folders.iter().map(|folder| root().join(folder)).collect();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let name = path.strip_prefix(root()).unwrap().to_str().unwrap().to_owned();
                found.push((name, fs::read_to_string(path).unwrap()));
            }
        }
    }
    found
}

#[test]
fn every_test_that_a_document_names_exists() {
    let mut tests = BTreeSet::new();
    for (file, source) in sources(&["tests", "protocol", "actors", "scripts", "src", "simulation", "entities", "cli"]) {
        let mut is_test = false;
        for line in source.lines().map(str::trim) {
            if line.starts_with("#[") {
                is_test |= line.contains("test]") || line.contains("test(");
            } else if !line.starts_with("//") {
                let function =
                    line.trim_start_matches("async ").strip_prefix("fn ").and_then(|rest| rest.split('(').next());
                if let Some(name) = function.filter(|_| is_test) {
                    tests.extend([name.to_owned(), format!("{file}: {name}")]);
                }
                is_test = false;
            }
        }
    }
    for (document, fewest) in [("README.md", 7), ("SECURITY.md", 21), ("tests/PROMISES.md", 340)] {
        let text = read(document);
        // between backticks, with or without the file in front
        let named = text.split('`').skip(1).step_by(2);
        let is_test = |code: &&str| {
            let name = code.rsplit(": ").next().unwrap();
            name.matches('_').count() > 2 && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        };
        let named: BTreeSet<&str> = named.filter(is_test).collect();
        assert!(named.len() >= fewest, "{document} names {} tests", named.len());
        let missing: Vec<_> = named.into_iter().filter(|name| !tests.contains(*name)).collect();
        assert!(missing.is_empty(), "{document} names tests that do not exist, or not in this file: {missing:#?}");
    }
}

/// The lines of a text without their indentation.
pub(crate) fn unindented(text: &str) -> String {
    text.lines().map(|line| line.trim_start().to_owned() + "\n").collect()
}

/// Returns the numbers of a text, without the commas between thousands.
fn numbers(text: &str) -> Vec<f64> {
    text.replace(',', "").split([' ', '/', '|']).filter_map(|word| word.parse().ok()).collect()
}

#[test]
fn each_figure_of_the_readme_is_in_a_row_of_the_benchmarks_with_its_peer() {
    let measured = Vec::from_iter(read("BENCHMARKS.md").lines().map(numbers));
    let readme = read("README.md");
    let table = readme.lines().skip_while(|line| !line.starts_with("| what | chinwag")).skip(2);
    let rows = Vec::from_iter(table.take_while(|line| line.starts_with('|')));
    assert!(rows.len() > 5, "{rows:?}");
    for row in rows {
        let figures = numbers(row.splitn(3, '|').last().unwrap());
        assert_eq!(figures.len(), 2, "{row}");
        assert!(measured.iter().any(|line| figures.iter().all(|figure| line.contains(figure))), "{row}");
    }
}

#[test]
fn the_rust_of_the_book_is_that_of_the_examples() {
    let examples: Vec<String> = sources(&["examples"]).iter().map(|(_, source)| unindented(source)).collect();
    for (page, least) in [("README.md", 2), ("docs/course.md", 5), ("docs/cookbook.md", 5), ("docs/simulation.md", 3)] {
        let text = read(page);
        let quotes: Vec<_> = blocks(&text).into_iter().filter(|block| block.kind == "rust,ignore").collect();
        assert!(quotes.len() >= least, "{page} has {} quotes", quotes.len());
        for quote in quotes {
            let quote = unindented(quote.text);
            assert!(examples.iter().any(|example| example.contains(&quote)), "{page}: no example has\n{quote}");
        }
    }
}

/// The pages of the operating guide, in the order of the book. Their examples share one cluster.
const OPERATING: &str = "operating settings deploying monitoring upgrading secrets limits troubleshooting chaos";

/// Returns the text of a page, or of all its pages for the operating guide.
fn text_of(page: &str) -> String {
    let pages = if page == "operating" { OPERATING } else { page };
    pages.split(' ').map(|page| read(&format!("docs/{page}.md"))).collect()
}

/// Runs the test of a page, unless a program is missing that this page needs.
#[track_caller]
fn check(page: &str) {
    let text = text_of(page);
    let consoles = blocks(&text).into_iter().filter(|block| block.kind == "console");
    let typed: Vec<String> = consoles.flat_map(|block| commands(block.text)).map(|(command, _)| command).collect();
    assert!(!typed.is_empty(), "docs/{page}.md has no command in a block of the kind `console`");
    let is_used = |program: &&str| typed.iter().any(|command| command.contains(program));
    let needed: Vec<&str> = ["curl", "jq", "openssl"].into_iter().filter(is_used).chain(["bash", "ip"]).collect();
    if has_programs(&needed) {
        // every port is free in a network of its own, and all processes end with their namespace
        unshared(&["--net", "--pid", "--fork", "--kill-child"], &format!("documents::{page}"));
    }
}

#[test]
fn the_commands_of_the_tutorial_print_what_it_shows() {
    check("tutorial");
}

#[test]
fn the_commands_of_the_page_on_the_course_print_what_it_shows() {
    check("course");
}

#[test]
fn the_commands_of_the_page_on_operating_print_what_it_shows() {
    check("operating");
}

#[test]
fn the_commands_of_the_cookbook_print_what_it_shows() {
    check("cookbook");
}

#[test]
fn the_commands_of_the_page_on_topics_print_what_it_shows() {
    check("topics");
}

#[test]
fn the_commands_of_the_page_on_values_print_what_it_shows() {
    check("values");
}

#[test]
fn the_commands_of_the_page_on_http_print_what_it_shows() {
    check("http");
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn tutorial() {
    run("tutorial");
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn course() {
    run("course");
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn operating() {
    run("operating");
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn cookbook() {
    run("cookbook");
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn topics() {
    run("topics");
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn values() {
    run("values");
}

#[test]
#[ignore = "another test starts it in a network of its own"]
fn http() {
    run("http");
}

/// A block of code: ```` ```KIND ````, and whether `again` follows.
pub(crate) struct Block<'a> {
    pub(crate) kind: &'a str,
    again: bool,
    pub(crate) text: &'a str,
}

pub(crate) fn blocks(page: &str) -> Vec<Block<'_>> {
    let parts = page.split("\n```").skip(1).step_by(2).filter_map(|part| part.split_once('\n'));
    let block = |(head, text)| {
        let kind = str::strip_suffix(head, " again");
        Block { kind: kind.unwrap_or(head), again: kind.is_some(), text }
    };
    parts.map(block).collect()
}

/// Runs the commands and the JavaScript of a page.
fn run(page: &str) {
    if !is_unshared() {
        return;
    }
    // only loopback, as on a reader's laptop
    assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success());
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("book-{page}"));
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    let text = text_of(page);
    let blocks = blocks(&text);
    let mut shell = Session::open(&["bash", "--norc"], &folder);
    let mut prompt = None;
    for (index, block) in blocks.iter().enumerate() {
        match block.kind {
            "console" => {
                for (command, shown) in commands(block.text) {
                    match command.strip_prefix("chinwag repl") {
                        Some(_) => prompt = Some(Session::open(&command.split(' ').collect::<Vec<_>>(), &folder)),
                        None => {
                            shell.prints(&command, &shown, block.again);
                            until_begun(&command, &folder);
                        }
                    }
                }
            }
            "js" => {
                let shown = blocks.get(index + 1).filter(|next| next.kind == "text").map_or("", |next| next.text);
                prompt.as_mut().expect("the page has opened a prompt").prints(block.text, shown, false);
            }
            "rust,ignore" if page == "tutorial" && block.text.contains("fn main()") => {
                crate::tutorial::build(&folder, block.text);
            }
            _ => {}
        }
    }
    // the nodes of the page write into the folder until they have ended
    drop((shell, prompt));
    wait_for(|| fs::remove_dir_all(&folder).map_err(|why| why.to_string()));
}

/// Waits until a command in the background has written something to its file.
fn until_begun(command: &str, folder: &Path) {
    let Some((_, file)) = command.strip_suffix(" &").and_then(|command| command.rsplit_once(" > ")) else { return };
    wait_for(|| {
        let length = fs::metadata(folder.join(file)).map_or(0, |file| file.len());
        if length > 0 { Ok(()) } else { Err(format!("{command} writes nothing")) }
    });
}

/// The commands of a block, each with what it prints. A line that begins with `> ` continues the command.
fn commands(block: &str) -> Vec<(String, String)> {
    let mut commands: Vec<(String, String)> = Vec::new();
    for line in block.lines() {
        match (line.strip_prefix("$ "), line.strip_prefix("> "), commands.last_mut()) {
            (Some(command), ..) => commands.push((command.to_owned(), String::new())),
            (None, Some(more), Some((command, shown))) if shown.is_empty() => *command += &format!("\n{more}"),
            (None, _, Some((_, shown))) => *shown += &format!("{line}\n"),
            (None, _, None) => panic!("the block begins with output: {block}"),
        }
    }
    commands
}

/// A program that reads commands.
struct Session {
    /// Ends with the session.
    _child: OwnedChild,
    stdin: ChildStdin,
    /// Standard output and standard error are read separately, so that a line of the log does not continue one of a command.
    outputs: [StreamReader; 2],
    is_shell: bool,
    number: usize,
}

impl Session {
    fn open(program: &[&str], folder: &Path) -> Session {
        let path = Path::new(PROGRAM).parent().unwrap().display().to_string() + ":" + &std::env::var("PATH").unwrap();
        let mut command = Command::new(program[0]);
        command.args(&program[1..]).current_dir(folder).env("PATH", path).env("HOME", folder).env_remove("RUST_LOG");
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let outputs =
            [StreamReader::start(child.stdout.take().unwrap()), StreamReader::start(child.stderr.take().unwrap())];
        Session {
            stdin: child.stdin.take().unwrap(),
            _child: child.into(),
            outputs,
            is_shell: program[0] == "bash",
            number: 0,
        }
    }

    /// Types a command, and waits until it has printed what is shown.
    fn prints(&mut self, command: &str, shown: &str, again: bool) {
        let mut typed = None;
        wait_for(|| {
            let (starts, at) = *typed.get_or_insert_with(|| (self.enter(command), Instant::now()));
            let printed = self.outputs.iter().zip(starts).map(|(output, start)| output.text().split_off(start));
            let printed = printed.collect::<String>();
            let has_ended = !self.is_shell || printed.contains(&self.end());
            if has_ended && compared(&printed) == compared(shown) {
                return Ok(());
            }
            if again && has_ended && at.elapsed() > MOMENT {
                typed = None;
            }
            Err(format!("{command}\n\nshown:\n{shown}\nprinted:\n{printed}"))
        });
    }

    /// Types a command. Returns how much each output had before.
    fn enter(&mut self, command: &str) -> [usize; 2] {
        let starts = self.outputs.each_ref().map(|output| output.text().len());
        writeln!(self.stdin, "{command}").unwrap();
        self.number += 1;
        if self.is_shell {
            write!(self.stdin, "echo; echo {}", self.end()).unwrap();
        }
        starts
    }

    /// What a shell prints after the last command.
    fn end(&self) -> String {
        format!("END {}\n", self.number)
    }
}

/// The lines of a text in the form in which they are compared.
fn compared(text: &str) -> Vec<String> {
    let is_log = |line: &str| line.get(..5).is_some_and(|year| year.ends_with('-') && year[..4].parse::<u16>().is_ok());
    let lines = text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with("END ") && !is_log(line));
    let mut lines: Vec<String> = lines.map(masked).collect();
    lines.sort();
    lines
}

/// A line without what differs from run to run: sizes, the ids of keys, which a page shows as `________`, and the comma after all but the
/// last of the answers, which are in the order in which they arrived.
fn masked(line: &str) -> String {
    let varies = |word: &str| match word.len() {
        8 => word == "________" || word.bytes().all(|byte| byte.is_ascii_hexdigit()),
        length => length > 4 && word.bytes().all(|byte| byte.is_ascii_digit()),
    };
    let (mut masked, mut word) = (String::new(), String::new());
    for character in line.chars().chain([' ']) {
        if character.is_ascii_alphanumeric() || character == '_' {
            word.push(character);
            continue;
        }
        masked += if varies(&word) { "#" } else { &word };
        word.clear();
        if !(character == ' ' && masked.ends_with(' ')) {
            masked.push(character);
        }
    }
    masked.trim().trim_end_matches(',').to_owned()
}
