//! The names of signals, as pods and images write them.

use rustix::process::Signal;

/// The range of real-time signals for programs. The C library keeps the kernel's first two for its threads.
const REAL_TIME_MIN: i32 = 34;
const REAL_TIME_MAX: i32 = 64;

/// Names without SIG. Source: Docker, which Kubernetes follows.
const SIGNALS: [(&str, Signal); 34] = [
    ("ABRT", Signal::ABORT),
    ("ALRM", Signal::ALARM),
    ("BUS", Signal::BUS),
    ("CHLD", Signal::CHILD),
    ("CLD", Signal::CHILD),
    ("CONT", Signal::CONT),
    ("FPE", Signal::FPE),
    ("HUP", Signal::HUP),
    ("ILL", Signal::ILL),
    ("INT", Signal::INT),
    ("IO", Signal::IO),
    ("IOT", Signal::ABORT),
    ("KILL", Signal::KILL),
    ("PIPE", Signal::PIPE),
    ("POLL", Signal::IO),
    ("PROF", Signal::PROF),
    ("PWR", Signal::POWER),
    ("QUIT", Signal::QUIT),
    ("SEGV", Signal::SEGV),
    ("STKFLT", Signal::STKFLT),
    ("STOP", Signal::STOP),
    ("SYS", Signal::SYS),
    ("TERM", Signal::TERM),
    ("TRAP", Signal::TRAP),
    ("TSTP", Signal::TSTP),
    ("TTIN", Signal::TTIN),
    ("TTOU", Signal::TTOU),
    ("URG", Signal::URG),
    ("USR1", Signal::USR1),
    ("USR2", Signal::USR2),
    ("VTALRM", Signal::VTALARM),
    ("WINCH", Signal::WINCH),
    ("XCPU", Signal::XCPU),
    ("XFSZ", Signal::XFSZ),
];

/// The number of a signal that is given by name or number, such as `SIGTERM`, `usr1`, `15` or `SIGRTMIN+3`. Source:
/// Docker accepts all of these as the STOPSIGNAL of an image.
pub fn signal_number(text: &str) -> Option<i32> {
    if let Ok(number) = text.parse::<i32>() {
        return (1..=REAL_TIME_MAX).contains(&number).then_some(number);
    }
    let name = text.to_ascii_uppercase();
    let name = name.strip_prefix("SIG").unwrap_or(&name);
    if let Some(distance) = name.strip_prefix("RTM") {
        let number = match distance.split_at_checked(2)? {
            ("IN", "") => Some(REAL_TIME_MIN),
            ("AX", "") => Some(REAL_TIME_MAX),
            ("IN", above) => Some(REAL_TIME_MIN + above.strip_prefix('+')?.parse::<i32>().ok()?),
            ("AX", below) => Some(REAL_TIME_MAX - below.strip_prefix('-')?.parse::<i32>().ok()?),
            _ => None,
        };
        return number.filter(|number| (REAL_TIME_MIN..=REAL_TIME_MAX).contains(number));
    }
    let known = SIGNALS.iter().find(|(known, _)| *known == name);
    known.map(|(_, signal)| signal.as_raw())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_are_known_by_number_and_by_name() {
        for (text, number) in [
            ("SIGTERM", 15),
            ("term", 15),
            ("9", 9),
            ("37", 37),
            ("SIGRTMIN", 34),
            ("SIGRTMIN+3", 37),
            ("RTMAX-14", 50),
            ("SIGRTMAX", 64),
        ] {
            assert_eq!(signal_number(text), Some(number), "{text}");
        }
        for text in [
            "",
            "SIG",
            "0",
            "-9",
            "65",
            "SIGRT",
            "SIGRTMIN3",
            "SIGRTMIN+31",
            "SIGRTMAX+1",
            "NONE",
        ] {
            assert_eq!(signal_number(text), None, "{text}");
        }
    }
}
