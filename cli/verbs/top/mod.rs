//! `chinwag top`: what the members do at present, on the whole screen.
//!
//! | file | |
//! |---|---|
//! | `counts.rs` | reads what the nodes have counted, and compares two moments |
//! | `page.rs` | what the page shows, and in which order |
//! | `screen.rs` | takes the whole screen, and restores the terminal |

mod counts;
mod page;
mod screen;

use std::{io::IsTerminal as _, process::ExitCode, rc::Rc, time::Duration};

use clap::Args;
use ratatui_crossterm::crossterm::event::{self, Event, KeyCode, KeyEvent, KeyModifiers};
use tokio::{sync::mpsc, time::sleep};

use self::{
    counts::{Counts, Interval},
    page::View,
    screen::Screen,
};
use crate::{
    options::values,
    output::listing::print_json,
    system::ending::{Cause, Ended, Ending},
    verbs::client::{Client, ConnectArgs, Failure},
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag top
  chinwag top --connect 10.0.0.1:8080 --every 5s
  chinwag top --once | head

MEMBERS shows how many calls each member answers. METHODS shows the calls of one node, with the time that half of them and 99% of them take at \
most, and LIMITS what this node holds of everything that it bounds, the fullest first. It is the connected node, or the member that the \
arrow keys choose.

Keys: s and m sort members and methods by another column, the space bar pauses, q and Ctrl-C end it. If standard output is no terminal, it \
prints the figures of one interval.")]
pub(crate) struct TopArgs {
    /// How often the figures are read
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = values::TIME)]
    every: Duration,
    /// Print the figures of one interval, and end, as --json does
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: TopArgs) -> Result<Ended, Failure> {
    let TopArgs { every, once, connect } = args;
    let json = connect.json;
    let mut client = Client::new(connect)?;
    let first = Rc::new(Counts::read(&client, None).await?);
    if once || json || !std::io::stdout().is_terminal() {
        sleep(every).await;
        let interval = Interval { before: first, now: Rc::new(Counts::read(&client, None).await?) };
        if json {
            print_json(&interval.figures())?;
        } else {
            page::print(&client.node, &interval)?;
        }
        return Ok(ExitCode::SUCCESS.into());
    }
    // the sign that the program waits would be drawn over the page
    client.says_that_it_waits = false;
    watch(&client, every, first).await
}

/// Shows the figures of each interval until somebody ends it. A node that does not answer is asked again.
async fn watch(client: &Client, every: Duration, first: Rc<Counts>) -> Result<Ended, Failure> {
    let next = move |after: Duration, of: Option<String>| {
        Box::pin(async move {
            sleep(after).await;
            Counts::read(client, of.as_deref()).await
        })
    };
    let failed = |why: std::io::Error| Failure::Refused(format!("cannot use the terminal: {why}"));
    let mut ending = Ending::listen();
    let mut screen = Screen::open().map_err(failed)?;
    let mut events = events();
    let mut view = View::new(client.node.clone());
    let mut reading = next(every, None);
    let mut last = Interval { before: first.clone(), now: first };
    let mut shown = last.clone();
    loop {
        screen.draw(|frame| view.draw(&shown, frame)).map_err(failed)?;
        tokio::select! {
            biased;
            cause = ending.wanted() => return Ok(Ended::By(cause)),
            Some(event) = events.recv() => {
                // any other event can be a new size, to which the page is drawn
                let Some(key) = event.as_key_press_event() else { continue };
                match action_of(key) {
                    Some(KeyAction::Quit) => return Ok(ExitCode::SUCCESS.into()),
                    Some(KeyAction::Interrupt) => return Ok(Ended::By(Cause::interrupt())),
                    Some(KeyAction::Suspend) => screen.suspend().map_err(failed)?,
                    Some(KeyAction::Redraw) => screen.clear().map_err(failed)?,
                    Some(KeyAction::SortMembers) => view.members_by = view.members_by.next(),
                    Some(KeyAction::SortMethods) => view.methods_by = view.methods_by.next(),
                    Some(KeyAction::Pause) => view.is_paused = !view.is_paused,
                    Some(KeyAction::Choose(step)) => {
                        view.choose(&shown, step);
                        reading = next(Duration::ZERO, view.chosen.clone());
                    }
                    None => {}
                }
            }
            read = &mut reading => {
                match read {
                    // after a choice this was early: the rates are of a whole interval nevertheless
                    Ok(now) if now.of != last.now.of => {
                        last.now = Rc::new(now);
                        shown = last.clone();
                    }
                    Ok(now) => {
                        last = Interval { before: last.now, now: Rc::new(now) };
                        view.hear(Ok(&last));
                        if !view.is_paused {
                            shown = last.clone();
                        }
                    }
                    Err(why) => view.hear(Err(&why)),
                }
                reading = next(every, view.chosen.clone());
            }
        }
    }
}

/// What somebody wants who has pressed a key.
enum KeyAction {
    Quit,
    Interrupt,
    Suspend,
    Redraw,
    SortMembers,
    SortMethods,
    Pause,
    /// Move the selection down by this number of rows, or up if it is negative.
    Choose(isize),
}

fn action_of(key: KeyEvent) -> Option<KeyAction> {
    // the terminal makes no signals of these keys while a program has the whole screen
    if key.modifiers.contains(KeyModifiers::CONTROL) {
        return match key.code {
            KeyCode::Char('c') => Some(KeyAction::Interrupt),
            KeyCode::Char('z') => Some(KeyAction::Suspend),
            KeyCode::Char('l') => Some(KeyAction::Redraw),
            _ => None,
        };
    }
    match key.code {
        KeyCode::Char('q') | KeyCode::Esc => Some(KeyAction::Quit),
        KeyCode::Char('s') => Some(KeyAction::SortMembers),
        KeyCode::Char('m') => Some(KeyAction::SortMethods),
        KeyCode::Char(' ') => Some(KeyAction::Pause),
        KeyCode::Down | KeyCode::Char('j') => Some(KeyAction::Choose(1)),
        KeyCode::Up | KeyCode::Char('k') => Some(KeyAction::Choose(-1)),
        _ => None,
    }
}

/// What happens at the terminal. A thread reads it, because reading blocks, and does not end if the terminal goes. The thread ends with the
/// program.
fn events() -> mpsc::Receiver<Event> {
    // what does not fit, such as a long text that is pasted, waits in the terminal
    let (say, events) = mpsc::channel(64);
    std::thread::spawn(move || {
        while let Ok(event) = event::read() {
            if say.blocking_send(event).is_err() {
                break;
            }
        }
    });
    events
}
