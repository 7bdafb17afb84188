//! A pseudo-terminal that records what programs write to it.

use parking_lot::Mutex;
use std::ffi::CStr;
use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::Arc;
use std::thread::JoinHandle;

pub struct Terminal {
    path: String,
    /// Reading ends when no process has the device open.
    device: File,
    keyboard: File,
    reading: JoinHandle<()>,
    screen: Arc<Mutex<Vec<u8>>>,
}

impl Terminal {
    pub fn open() -> Terminal {
        let mut options = File::options();
        options.read(true).write(true).custom_flags(libc::O_NOCTTY);
        let mut master = options.open("/dev/ptmx").expect("a terminal can be made");
        let (descriptor, mut name) = (master.as_raw_fd(), [0u8; 64]);
        // SAFETY: the descriptor is open, and the buffer has the given length.
        let is_named = unsafe {
            libc::unlockpt(descriptor) == 0 && libc::ptsname_r(descriptor, name.as_mut_ptr().cast(), name.len()) == 0
        };
        assert!(is_named, "the terminal has a name");
        let path = CStr::from_bytes_until_nul(&name).expect("the name ends").to_string_lossy().into_owned();
        let device = options.open(&path).expect("the terminal can be opened");
        let keyboard = master.try_clone().expect("the descriptor can be duplicated");
        let screen = Arc::new(Mutex::new(Vec::new()));
        let written = screen.clone();
        let reading = std::thread::spawn(move || {
            let mut block = [0; 4096];
            // The end of a terminal is an error, EIO.
            while let Ok(length @ 1..) = master.read(&mut block) {
                written.lock().extend_from_slice(&block[..length]);
            }
        });
        Terminal { path, device, keyboard, reading, screen }
    }

    /// The device, for a program to open.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Types a line for the program that reads from the terminal.
    pub fn type_line(&mut self, line: &str) {
        writeln!(self.keyboard, "{line}").expect("the terminal takes input");
    }

    /// Whether a program has written this text so far.
    pub fn shows(&self, text: &str) -> bool {
        String::from_utf8_lossy(&self.screen.lock()).contains(text)
    }

    /// Waits until all programs have closed the terminal, and returns what they wrote.
    pub fn shown(self) -> String {
        drop(self.device);
        self.reading.join().expect("the reading thread does not panic");
        String::from_utf8_lossy(&self.screen.lock()).into_owned()
    }
}
