//! The whole screen of the terminal. The terminal is as it was before when the program has left it, also after a panic.

use std::{
    io::{self, Stdout, stdout},
    panic,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use ratatui_core::terminal::{Frame, Terminal};
use ratatui_crossterm::{
    CrosstermBackend,
    crossterm::{
        cursor::Show,
        execute,
        terminal::{EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode},
    },
};

pub(super) struct Screen {
    terminal: Terminal<CrosstermBackend<Stdout>>,
    is_taken: Arc<AtomicBool>,
}

impl Screen {
    pub(super) fn open() -> io::Result<Screen> {
        let is_taken = Arc::new(AtomicBool::new(false));
        // the message of a panic is to be read on the screen of before
        let taken = is_taken.clone();
        let hook = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            leave(&taken);
            hook(panic);
        }));
        enter(&is_taken)?;
        match Terminal::new(CrosstermBackend::new(stdout())) {
            Ok(terminal) => Ok(Screen { terminal, is_taken }),
            Err(why) => {
                leave(&is_taken);
                Err(why)
            }
        }
    }

    /// Draws a page. Only what has changed is written.
    pub(super) fn draw(&mut self, page: impl FnOnce(&mut Frame<'_>)) -> io::Result<()> {
        self.terminal.draw(page).map(drop)
    }

    /// Forgets what is on the screen, because another program may have written to it.
    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.terminal.clear()
    }

    /// Returns to the shell until it continues this program.
    pub(super) fn suspend(&mut self) -> io::Result<()> {
        leave(&self.is_taken);
        #[cfg(unix)]
        nix::sys::signal::raise(nix::sys::signal::Signal::SIGTSTP)?;
        enter(&self.is_taken)?;
        self.clear()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        leave(&self.is_taken);
    }
}

fn enter(is_taken: &AtomicBool) -> io::Result<()> {
    is_taken.store(true, Ordering::Relaxed);
    let entered = enable_raw_mode().and_then(|()| execute!(stdout(), EnterAlternateScreen));
    if entered.is_err() {
        leave(is_taken);
    }
    entered
}

/// Restores the terminal. It does so only once, because that also puts the cursor where it was, which is above what has been written since.
fn leave(is_taken: &AtomicBool) {
    if is_taken.swap(false, Ordering::Relaxed) {
        // what can be restored is restored, whatever fails; the terminal may be gone
        let _ = disable_raw_mode();
        let _ = execute!(stdout(), LeaveAlternateScreen, Show);
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::{
        fs::File,
        io::Read,
        process::{Command, Stdio},
    };

    use super::*;

    /// The program that the other test runs in a terminal.
    #[test]
    #[ignore = "another test runs it in a terminal"]
    fn panics() {
        let mut screen = Screen::open().unwrap();
        screen.draw(|frame| frame.render_widget("page", frame.area())).unwrap();
        panic!("by intention");
    }

    #[test]
    fn a_panic_restores_the_terminal_before_it_says_why() {
        let size = nix::pty::Winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 };
        let pty = nix::pty::openpty(Some(&size), None).unwrap();
        let mut command = Command::new(std::env::current_exe().unwrap());
        let module = module_path!().split_once("::").unwrap().1;
        command.args(["--exact", &format!("{module}::panics"), "--ignored", "--nocapture"]);
        let program_side = || Stdio::from(pty.slave.try_clone().unwrap());
        command.stdin(program_side()).stdout(program_side()).stderr(program_side());
        assert!(!command.status().unwrap().success());
        drop((command, pty.slave));
        let mut written = Vec::new();
        // the terminal ends with an error when no program has it any more
        let _ = File::from(pty.master).read_to_end(&mut written);
        let written = String::from_utf8_lossy(&written);
        let places = ["\x1b[?1049h", "page", "\x1b[?1049l", "by intention"].map(|part| written.find(part));
        assert!(places.iter().all(Option::is_some) && places.is_sorted(), "{places:?} {written:?}");
        assert_eq!(written.matches("\x1b[?1049l").count(), 1, "{written:?}");
    }
}
