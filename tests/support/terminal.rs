//! A terminal in which a test runs the program, as a person does.

#![allow(unsafe_code, reason = "terminals are opened by libc")]

use std::{
    fs::File,
    io::{Read, Write},
    num::NonZeroU16,
    os::{fd::AsRawFd, unix::process::CommandExt},
    process::{Command, ExitStatus, Stdio},
    sync::{Arc, Mutex},
};

use super::{
    program::{OwnedChild, PROGRAM},
    wait_for,
};

/// The size of the terminal.
const SIZE: (u16, u16) = (40, 100);

fn extent(cells: u16) -> NonZeroU16 {
    NonZeroU16::new(cells).expect("a terminal has rows and columns")
}

/// The program in a terminal of its own, killed when dropped.
pub struct Terminal {
    /// The process.
    pub child: OwnedChild,
    keys: File,
    screen: Arc<Mutex<vt100::Parser>>,
}

impl Terminal {
    /// Starts the program with these arguments.
    pub fn open(arguments: &[&str]) -> Terminal {
        Terminal::open_with(arguments, &[])
    }

    /// Starts the program with these arguments and variables.
    pub fn open_with(arguments: &[&str], variables: &[(&str, &str)]) -> Terminal {
        let size = nix::pty::Winsize { ws_row: SIZE.0, ws_col: SIZE.1, ws_xpixel: 0, ws_ypixel: 0 };
        let pty = nix::pty::openpty(Some(&size), None).expect("a terminal");
        let program_side = || Stdio::from(pty.slave.try_clone().expect("a descriptor"));
        let state = std::env::temp_dir().join(format!("chinwag-state-{}", std::process::id()));
        let mut command = Command::new(PROGRAM);
        command.args(arguments).env("TERM", "xterm").env("XDG_STATE_HOME", state).env_remove("NO_COLOR");
        command.envs(variables.iter().copied());
        command.stdin(program_side()).stdout(program_side()).stderr(program_side());
        // SAFETY: all of these calls are allowed between fork and exec
        unsafe {
            command.pre_exec(|| {
                // the tests may run in the background of a script, which ignores Ctrl-C for them
                libc::signal(libc::SIGINT, libc::SIG_DFL);
                // the terminal sends signals to the session that it belongs to; the type of the request differs between systems
                if libc::setsid() < 0 || libc::ioctl(0, libc::TIOCSCTTY as _, 0) < 0 {
                    return Err(std::io::Error::last_os_error());
                }
                Ok(())
            });
        }
        let child = command.spawn().expect("the program runs");
        let keys = File::from(pty.master);
        let mut shown = keys.try_clone().expect("a descriptor");
        let screen = Arc::new(Mutex::new(vt100::Parser::new(extent(SIZE.0), extent(SIZE.1), 1_000)));
        let shared = screen.clone();
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            // reading fails once the program has ended
            while let Ok(length @ 1..) = shown.read(&mut bytes) {
                shared.lock().expect("nobody panics").process(&bytes[..length]);
            }
        });
        Terminal { child: child.into(), keys, screen }
    }

    /// Presses these keys, all in one write. Enter is `\r`.
    pub fn presses(&mut self, keys: &str) {
        self.keys.write_all(keys.as_bytes()).expect("the terminal is open");
    }

    /// Changes the size of the terminal, as a person does by its window.
    pub fn resizes(&mut self, rows: u16, columns: u16) {
        self.screen.lock().expect("nobody panics").screen_mut().set_size(extent(rows), extent(columns));
        let size = nix::pty::Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        // SAFETY: the call reads a size, which lives longer
        let set = unsafe { libc::ioctl(self.keys.as_raw_fd(), libc::TIOCSWINSZ, &raw const size) };
        assert_eq!(set, 0, "{}", std::io::Error::last_os_error());
    }

    /// Whether the terminal works as a shell needs it: it shows what is typed, on its first screen, with a cursor.
    pub fn is_restored(&self) -> bool {
        use nix::sys::termios::{LocalFlags, tcgetattr};
        let echoes = tcgetattr(&self.keys).expect("a terminal").local_flags.contains(LocalFlags::ECHO);
        let parser = self.screen.lock().expect("nobody panics");
        echoes && !parser.screen().alternate_screen() && !parser.screen().hide_cursor()
    }

    /// Whether any text on the screen has a colour.
    pub fn is_coloured(&self) -> bool {
        let parser = self.screen.lock().expect("nobody panics");
        let screen = parser.screen();
        let (rows, columns) = screen.size();
        let mut cells =
            (0..rows.get()).flat_map(|row| (0..columns.get()).filter_map(move |column| screen.cell(row, column)));
        cells.any(|cell| cell.fgcolor() != vt100::Color::Default)
    }

    /// The lines of the screen that are not empty.
    pub fn lines(&self) -> Vec<String> {
        let screen = self.screen.lock().expect("nobody panics").screen().contents();
        screen.lines().map(|line| line.trim_end().to_owned()).filter(|line| !line.is_empty()).collect()
    }

    /// The column of the cursor.
    pub fn cursor(&self) -> u16 {
        self.screen.lock().expect("nobody panics").screen().cursor_position().1
    }

    /// Waits until the screen shows this.
    pub fn shows(&self, what: &str, condition: impl Fn(&[String]) -> bool) {
        wait_for(|| {
            let lines = self.lines();
            if condition(&lines) { Ok(()) } else { Err(format!("{what} on the screen: {lines:#?}")) }
        });
    }

    /// Waits until a line of the screen is this text.
    pub fn shows_line(&self, text: &str) {
        self.shows(text, |lines| lines.iter().any(|line| line == text));
    }

    /// Waits until the prompt waits for a line, which is empty.
    pub fn is_ready(&self) {
        self.shows("an empty line", |lines| lines.last().is_some_and(|line| line.ends_with('>')));
    }

    /// Waits until the program has ended.
    pub fn ended(&mut self) -> ExitStatus {
        wait_for(|| {
            let status = self.child.try_wait().expect("the program is a child of this one");
            status.ok_or_else(|| format!("the end of the program, which shows: {:#?}", self.lines()))
        })
    }
}
