//! A tab of a real browser that a test clicks and types in, by the DevTools protocol of Chromium.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::program::{TestDirectory, spin, text};

/// How long a test waits for an answer of the browser, and for a text on the page.
const TIMEOUT: Duration = Duration::from_secs(90);

pub(crate) struct Tab {
    browser: Child,
    requests: ChildStdin,
    messages: Receiver<Value>,
    last_id: u64,
    /// Names the tab in requests. Null for those to the browser itself.
    session: Value,
}

impl Tab {
    /// Starts a browser with its profile in `place`, and opens the address.
    pub(crate) fn open(browser: &str, place: &TestDirectory, address: &str) -> Self {
        // The browser reads requests from descriptor 3 and answers on 4. Each message ends with a zero byte.
        let mut browser = Command::new("sh")
            .args([
                "-c",
                r#"exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#,
                "sh",
                browser,
            ])
            .args([
                "--headless=new",
                "--no-sandbox",
                "--disable-gpu",
                "--remote-debugging-pipe",
            ])
            // A link leads to the test's server by https, with a certificate that no browser knows.
            .arg("--ignore-certificate-errors")
            .arg(format!("--user-data-dir={}", text(&place.path("browser"))))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the browser starts");
        let answers = BufReader::new(browser.stdout.take().expect("it was asked for"));
        let (sender, messages) = channel();
        thread::spawn(move || {
            for message in answers.split(0).map_while(Result::ok) {
                drop(sender.send(serde_json::from_slice(&message).unwrap_or_default()));
            }
        });
        let mut tab = Self {
            requests: browser.stdin.take().expect("it was asked for"),
            browser,
            messages,
            last_id: 0,
            session: Value::Null,
        };
        let target = tab.call("Target.createTarget", &json!({"url": address}))["targetId"].take();
        let attach = json!({"targetId": target, "flatten": true});
        tab.session = tab.call("Target.attachToTarget", &attach)["sessionId"].take();
        tab.shows(&["Overview"]);
        tab
    }

    /// Goes to a place of the page, such as `#/pods`.
    pub(crate) fn go(&mut self, place: &str) -> &mut Self {
        let script = "new Promise((resolve) => addEventListener('hashchange', resolve, {once: true}))";
        self.evaluate(&format!("location.hash = {}; {script}", json!(place)));
        self
    }

    /// Waits until the page shows all these texts. White space counts as one blank.
    #[track_caller]
    pub(crate) fn shows(&mut self, parts: &[&str]) -> &mut Self {
        let limit = Instant::now() + TIMEOUT;
        let mut shown = String::new();
        let mut is_complete = false;
        spin("the page shows the texts", || {
            shown = self.text();
            is_complete = parts.iter().all(|part| shown.contains(part));
            is_complete || Instant::now() > limit
        });
        assert!(is_complete, "the page lacks one of {parts:?}: {shown}");
        self
    }

    /// Waits until an element that the selector names has this text, and lies within the first screen of a phone.
    #[track_caller]
    pub(crate) fn shows_without_scrolling(&mut self, selector: &str, part: &str) -> &mut Self {
        // The bars of a phone's browser leave about 660 pixels.
        let script = format!(
            "[...document.querySelectorAll({})].some((element) => {{
                const {{left, right, bottom, height}} = element.getBoundingClientRect();
                return element.textContent.includes({}) && height > 0 && left >= 0 && right <= innerWidth && bottom + scrollY <= 660;
            }})",
            json!(selector),
            json!(part)
        );
        spin(&format!("{part:?} in {selector} on the first screen"), || {
            self.evaluate(&script) == true
        });
        self
    }

    /// The text that the page shows now.
    pub(crate) fn text(&mut self) -> String {
        let shown = self.evaluate(r"document.body?.innerText.replace(/\s+/g, ' ')");
        shown.as_str().unwrap_or_default().to_owned()
    }

    /// Waits for a control whose text begins like this, and clicks it.
    #[track_caller]
    pub(crate) fn click(&mut self, label: &str) -> &mut Self {
        let script = format!(
            "{{
                const controls = (document.querySelector('dialog') ?? document).querySelectorAll('a, button, label, summary');
                const found = [...controls].find(({{textContent}}) => textContent.startsWith({}));
                found?.click();
                Boolean(found);
            }}",
            json!(label)
        );
        spin(&format!("a control {label:?}"), || self.evaluate(&script) == true);
        self
    }

    /// Types a line where the focus is.
    pub(crate) fn type_line(&mut self, line: &str) -> &mut Self {
        self.call("Input.insertText", &json!({"text": line}));
        self.call(
            "Input.dispatchKeyEvent",
            &json!({"type": "keyDown", "key": "Enter"}),
        );
        self
    }

    /// Makes the window this many pixels wide.
    pub(crate) fn set_width(&mut self, width: u32) {
        let metrics = json!({"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false});
        self.call("Emulation.setDeviceMetricsOverride", &metrics);
    }

    /// The value of a script. Null if the page is loaded again meanwhile.
    #[track_caller]
    pub(crate) fn evaluate(&mut self, script: &str) -> Value {
        let request = json!({"expression": script, "awaitPromise": true, "returnByValue": true});
        let answer = self.call("Runtime.evaluate", &request);
        assert!(answer["exceptionDetails"].is_null(), "{script}: {answer}");
        answer["result"]["value"].clone()
    }

    fn call(&mut self, method: &str, parameters: &Value) -> Value {
        self.last_id += 1;
        let mut request = json!({"id": self.last_id, "method": method, "params": parameters});
        if !self.session.is_null() {
            request["sessionId"] = self.session.clone();
        }
        let sent = self.requests.write_all(format!("{request}\0").as_bytes());
        sent.expect("the browser reads its requests");
        loop {
            let mut message = self.messages.recv_timeout(TIMEOUT).expect("the browser answers");
            if message["id"] == self.last_id {
                return message["result"].take();
            }
        }
    }
}

impl Drop for Tab {
    fn drop(&mut self) {
        // An orderly end takes the browser's other processes along. They would write into the profile while the test removes it.
        drop(
            self.requests
                .write_all(b"{\"id\": 0, \"method\": \"Browser.close\"}\0"),
        );
        while self.messages.recv_timeout(TIMEOUT).is_ok() {}
        // Either may say that it has ended already.
        drop(self.browser.kill());
        drop(self.browser.wait());
    }
}
