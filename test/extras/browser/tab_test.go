//go:build browser

package browser

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var screenshots = flag.String("screenshots", "", "save screenshots of the views in this folder")

// overlappingLabels finds the labels in charts that touch another one.
const overlappingLabels = `$$(".chart .label, .chart .tick.x, .lanes li > span").map(e => [e.textContent, e.getBoundingClientRect()])
	.filter(([, a], i, all) => all.some(([, b], j) => i != j && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom))
	.map(([text]) => text)`

// splitWords finds the words of commands that wrap although they would fit on a line.
const splitWords = `$$(".command code").flatMap(code => {
	const texts = document.createTreeWalker(code, NodeFilter.SHOW_TEXT), split = [];
	while (texts.nextNode()) for (const word of texts.currentNode.data.matchAll(/\S+/g)) {
		const range = new Range();
		range.setStart(texts.currentNode, word.index);
		range.setEnd(texts.currentNode, word.index + word[0].length);
		const lines = [...range.getClientRects()];
		if (lines.some(r => r.top >= lines[0].bottom) && lines.reduce((sum, r) => sum + r.width, 0) < code.clientWidth - 1) split.push(word[0]);
	}
	return split;
})`

// tab is a window with the page of one kcoord.
type tab struct {
	t       *testing.T
	browser *chromium
	session string
	origin  string

	mu       sync.Mutex
	problems []string
	expected *regexp.Regexp // problems that the test causes on purpose; may be nil
}

func newTab(t *testing.T, node *rig.Node) *tab {
	browser, err := sharedChromium()
	rig.Check(t, err)
	b := &tab{t: t, browser: browser, origin: "http://" + node.Settings["http"]}
	var created struct{ BrowserContextID, TargetID, SessionID string }
	rig.Check(t, browser.call("", "Target.createBrowserContext", params{}, &created))
	context := created.BrowserContextID
	rig.Check(t, browser.call("", "Browser.grantPermissions", params{"browserContextId": context, "permissions": []string{"clipboardReadWrite", "clipboardSanitizedWrite"}}, nil))
	rig.Check(t, browser.call("", "Target.createTarget", params{"url": "about:blank", "browserContextId": context}, &created))
	rig.Check(t, browser.call("", "Target.attachToTarget", params{"targetId": created.TargetID, "flatten": true}, &created))
	b.session = created.SessionID
	browser.listen(b.session, b.observe)
	for _, domain := range []string{"Page", "Runtime", "Log", "Network"} {
		b.call(domain+".enable", params{}, nil)
	}
	b.call("Emulation.setFocusEmulationEnabled", params{"enabled": true}, nil)
	b.resize(1280, 800)
	t.Cleanup(func() {
		rig.Check(t, browser.call("", "Target.disposeBrowserContext", params{"browserContextId": context}, nil))
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, p := range b.problems {
			if b.expected == nil || !b.expected.MatchString(p) {
				t.Errorf("the browser reports: %s", p)
			}
		}
	})
	return b
}

// observe records messages in the console, dialogs, and requests to other hosts.
func (b *tab) observe(m message) {
	var p struct {
		Request struct{ URL string }
		Entry   struct{ Level string }
	}
	json.Unmarshal(m.Params, &p)
	switch {
	case m.Method == "Runtime.exceptionThrown", m.Method == "Runtime.consoleAPICalled", m.Method == "Page.javascriptDialogOpening",
		m.Method == "Log.entryAdded" && p.Entry.Level != "verbose",
		m.Method == "Network.requestWillBeSent" && !strings.HasPrefix(p.Request.URL, b.origin+"/"):
		b.mu.Lock()
		defer b.mu.Unlock()
		b.problems = append(b.problems, m.Method+" "+string(m.Params))
	}
}

func (b *tab) call(method string, p params, result any) {
	b.t.Helper()
	rig.Check(b.t, b.browser.call(b.session, method, p, result))
}

func (b *tab) resize(width, height int) {
	b.call("Emulation.setDeviceMetricsOverride", params{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// try evaluates an expression, in which $ finds an element and $$ finds an array of them. It returns the value as text.
func (b *tab) try(expression string) (string, error) {
	var r struct {
		Result           struct{ Value string }
		ExceptionDetails json.RawMessage
	}
	wrapped := "(async ($, $$) => String(await (" + expression + ")))(s => document.querySelector(s), s => [...document.querySelectorAll(s)])"
	err := b.browser.call(b.session, "Runtime.evaluate", params{"expression": wrapped, "awaitPromise": true, "userGesture": true}, &r)
	if err == nil && r.ExceptionDetails != nil {
		err = fmt.Errorf("%s: %s", expression, r.ExceptionDetails)
	}
	return r.Result.Value, err
}

func (b *tab) eval(expression string) string {
	b.t.Helper()
	value, err := b.try(expression)
	rig.Check(b.t, err)
	return value
}

// expect checks the value of an expression now.
func (b *tab) expect(expression, want string) {
	b.t.Helper()
	if got := b.eval(expression); got != want {
		b.t.Errorf("%s is %q, want %q", expression, got, want)
	}
}

// await waits until the value of an expression matches a regular expression.
func (b *tab) await(expression, pattern string) {
	b.t.Helper()
	rig.Retry(b.t, expression+" to match "+pattern, func() error {
		got, err := b.try(expression)
		if err == nil && !regexp.MustCompile(pattern).MatchString(got) {
			err = fmt.Errorf("it is %q", got)
		}
		return err
	})
}

// see waits until the text of an element matches a regular expression. Each run of white space counts as one space.
func (b *tab) see(selector, pattern string) {
	b.t.Helper()
	b.await(fmt.Sprintf(`$(%q).textContent.replace(/\s+/g, " ").trim()`, selector), pattern)
}

// navigate runs an action that leaves the document, and waits until the next one has loaded.
func (b *tab) navigate(action func()) {
	b.t.Helper()
	b.eval("window.isOld = true")
	action()
	b.await(`!window.isOld && !$(".scripted #deferred") && document.readyState`, "complete")
}

func (b *tab) open(path string) {
	b.t.Helper()
	b.navigate(func() { b.call("Page.navigate", params{"url": b.origin + path}, nil) })
}

func (b *tab) follow(selector string) {
	b.t.Helper()
	b.navigate(func() { b.eval(fmt.Sprintf("$(%q).click()", selector)) })
}

// press presses Tab, Enter or the key of a character.
func (b *tab) press(key string) {
	code, text := 0, key
	switch key {
	case "Tab":
		code, text = 9, ""
	case "Enter":
		code, text = 13, "\r"
	}
	b.call("Input.dispatchKeyEvent", params{"type": "keyDown", "key": key, "text": text, "windowsVirtualKeyCode": code}, nil)
	b.call("Input.dispatchKeyEvent", params{"type": "keyUp", "key": key, "windowsVirtualKeyCode": code}, nil)
}

func (b *tab) setScheme(scheme string) {
	b.call("Emulation.setEmulatedMedia", params{"features": []params{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

func (b *tab) setZone(name string) {
	b.call("Emulation.setTimezoneOverride", params{"timezoneId": name}, nil)
}

// inspect checks that a view is complete, has one main heading, and fits wide and narrow windows.
func (b *tab) inspect(name string) {
	b.t.Helper()
	b.await(`$$("[data-incomplete]").map(e => e.textContent)`, "^$")
	b.expect(`$$("h1").length`, "1")
	b.expect(`$$("svg[role=img]").every(e => e.ariaLabel)`, "true")
	for _, width := range []int{380, 1280} {
		b.resize(width, 800)
		b.expect(`document.documentElement.scrollWidth`, fmt.Sprint(width))
		b.expect(`$$(".scroll").filter(e => e.scrollWidth > e.clientWidth).map(e => e.closest("section").id)`, "")
		b.expect(overlappingLabels, "")
		b.expect(splitWords, "")
		if *screenshots != "" {
			for _, scheme := range []string{"dark", "light"} {
				b.setScheme(scheme)
				b.save(filepath.Join(*screenshots, fmt.Sprintf("%s-%d-%s.png", name, width, scheme)), true)
			}
		}
	}
}

// save writes a screenshot of the window, or of the whole document.
func (b *tab) save(file string, isWhole bool) {
	var shot struct{ Data []byte }
	b.call("Page.captureScreenshot", params{"captureBeyondViewport": isWhole}, &shot)
	rig.Check(b.t, os.MkdirAll(filepath.Dir(file), 0o755))
	rig.Check(b.t, os.WriteFile(file, shot.Data, 0o644))
}
