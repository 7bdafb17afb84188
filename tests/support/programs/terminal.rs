//! A pseudo-terminal that records what programs write to it.

use std::ffi::CStr;
use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::thread::JoinHandle;

pub struct Terminal {
    path: String,
    /// Reading ends when no process has the device open.
    device: File,
    keyboard: File,
    reading: JoinHandle<Vec<u8>>,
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
        let reading = std::thread::spawn(move || {
            let mut shown = Vec::new();
            // The end of a terminal is an error, EIO.
            let _ = master.read_to_end(&mut shown);
            shown
        });
        Terminal { path, device, keyboard, reading }
    }

    /// The device, for a program to open.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Types a line for the program that reads from the terminal.
    pub fn type_line(&mut self, line: &str) {
        writeln!(self.keyboard, "{line}").expect("the terminal takes input");
    }

    /// Waits until all programs have closed the terminal, and returns what they wrote.
    pub fn shown(self) -> String {
        drop(self.device);
        String::from_utf8_lossy(&self.reading.join().expect("the reading thread does not panic")).into_owned()
    }
}
