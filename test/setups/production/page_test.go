package production

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	page        = "../../../docs/start/production.md"
	brokersPage = "../../../docs/operate/brokers.md"
	examples    = "../../../examples/production/"
)

// These are indexes of the page's sections.
const (
	moveSection    = 2 // the brokers give up their ports
	rollOutEnd     = 4 // kcoord coordinates before this section
	upgradeSection = 5
)

// choice says which brokers get a sidecar. A part of the page is only for the choice that its heading names, if it names one.
type choice string

const (
	allBrokers choice = "all brokers"
	newBrokers choice = "new brokers"
)

type section struct {
	title  string
	blocks []block
}

// block is an indented part of the page.
type block []command

type command struct{ prompt, script, output string }

var (
	fenced   = regexp.MustCompile("(?ms)^```\\w+\n(.*?)^```")
	indented = regexp.MustCompile(`(?m)^ {4}.*\n(?:\n? {4}.*\n)*`)
	prompt   = regexp.MustCompile(`^(laptop|kafka1|kafka4|each)\$ (.*)`)
)

func readPage(t *testing.T, c choice) []section { return readSections(t, read(t, page), c) }

// readSections returns the sections from "Before you begin" on, or all if the page lacks that heading.
func readSections(t *testing.T, page string, c choice) (sections []section) {
	other := map[choice]choice{allBrokers: newBrokers, newBrokers: allBrokers}[c]
	page = page[max(0, strings.Index(page, "\n## Before you begin")):]
	for _, text := range strings.Split(fenced.ReplaceAllString(page, ""), "\n## ")[1:] {
		s := section{}
		s.title, _, _ = strings.Cut(text, "\n")
		for part := range strings.SplitSeq(text, "\n### ") {
			if heading, _, _ := strings.Cut(part, "\n"); other != "" && strings.HasSuffix(heading, string(other)) {
				continue
			}
			for _, lines := range indented.FindAllString(part, -1) {
				s.blocks = append(s.blocks, readBlock(t, lines))
			}
		}
		sections = append(sections, s)
	}
	return sections
}

// readBlock takes the lines below a prompt as part of its command if they begin right of the prompt.
func readBlock(t *testing.T, lines string) (b block) {
	for line := range strings.Lines(lines) {
		line = strings.TrimPrefix(line, "    ")
		if found := prompt.FindStringSubmatch(line); found != nil {
			if found[1] == "laptop" && strings.Contains(line, "sudo") {
				t.Fatalf("this command could change the computer that runs the test: %s", line)
			}
			b = append(b, command{prompt: found[1], script: found[2]})
			continue
		}
		if b == nil {
			t.Fatalf("this block does not begin with a prompt:\n%s", lines)
		}
		if last := &b[len(b)-1]; last.output == "" && strings.HasPrefix(line, strings.Repeat(" ", len(last.prompt+"$ "))) {
			last.script += "\n" + strings.TrimSpace(line)
		} else {
			last.output += line
		}
	}
	return b
}

// byPrompt splits a block where its prompt changes.
func (b block) byPrompt() (parts []block) {
	for i, c := range b {
		if i == 0 || c.prompt != b[i-1].prompt {
			parts = append(parts, nil)
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], c)
	}
	return parts
}

// varying matches the parts of an output that differ from run to run: the version, the leader, and a row of the quorum.
var varying = regexp.MustCompile(`(?m)kcoord \d\S+,|node \d leads,|Node \d leads in term \d+|\b(leader|voter) +kafka|\S{22} +\d+ +[\d.]+m?s$`)

// matches compares an output with the page, in which … stands for any text.
func matches(shown, got string) bool {
	normal := func(text string) string {
		return strings.Join(strings.Fields(varying.ReplaceAllString(text, "VARIES")), " ")
	}
	parts := strings.Split(shown, "…")
	for i := range parts {
		parts[i] = regexp.QuoteMeta(normal(parts[i]))
	}
	return regexp.MustCompile("^" + strings.Join(parts, ".*") + "$").MatchString(normal(got))
}

func TestMatches(t *testing.T) {
	for got, want := range map[string]bool{
		"node 3 leads, 3 voters\nmore\nReady.\n": true, "node 3 leads, 3 voters\nReady.\n": true,
		"node 3 leads, 2 voters\nReady.\n": false, "node 3 leads, 3 voters\nReady.\nmore\n": false, "": false,
	} {
		if matches("node 1 leads, 3 voters\n…\nReady.\n", got) != want {
			t.Errorf("want %t for %q", want, got)
		}
	}
}

func TestPageShowsTheFiles(t *testing.T) {
	shown := fenced.FindAllStringSubmatch(read(t, page), -1)
	if len(shown) != 2 || shown[1][1] != read(t, examples+"prometheus.yml") {
		t.Fatal("the page must show a broker's settings and prometheus.yml")
	}
	broker := strings.ReplaceAll(read(t, "testdata/server.properties"), "NUMBER", "1")
	for line := range strings.Lines(shown[0][1]) {
		if !strings.Contains(broker, "\n"+line) {
			t.Errorf("the brokers of the test lack %s", line)
		}
	}
}

// separator matches the shell's ways to put several commands on one line, except a pipe.
var separator = regexp.MustCompile(`;|&&|\|\|`)

func TestRollOutIsShort(t *testing.T) {
	const limit = 24
	for _, choice := range []choice{allBrokers, newBrokers} {
		sections, count := readPage(t, choice), 0
		for index, title := range map[int]string{moveSection: "Send the clients", rollOutEnd - 1: "Move the applications", upgradeSection: "Upgrade"} {
			if !strings.Contains(sections[index].title, title) {
				t.Fatalf("section %d is %q, want %q", index, sections[index].title, title)
			}
		}
		var last string
		for _, s := range sections[:rollOutEnd] {
			for _, c := range slices.Concat(s.blocks...) {
				if strings.Contains(c.script, "; do") {
					t.Errorf("this loop hides commands: %s", c.script)
				}
				n := len(separator.Split(c.script, -1))
				if c.prompt == "each" {
					n *= 3
				}
				count, last = count+n, c.script
			}
		}
		t.Logf("%s: %d commands", choice, count)
		if !strings.HasPrefix(last, "kcoord groups take") {
			t.Errorf("the roll-out on %s ends with %s, want the take of the groups", choice, last)
		}
		if count > limit {
			t.Errorf("with sidecars on %s, it takes %d commands until kcoord coordinates, want at most %d", choice, count, limit)
		}
	}
}

func TestEachPromptIsRun(t *testing.T) {
	for _, file := range []string{page, brokersPage} {
		count := 0
		for _, s := range readSections(t, read(t, file), "") {
			for _, b := range s.blocks {
				for _, commands := range b.byPrompt() {
					count += len(commands)
				}
			}
		}
		if want := len(regexp.MustCompile(`(?m)^ *\w+\$ `).FindAllString(read(t, file), -1)); count != want || count == 0 {
			t.Errorf("the test runs %d of the %d commands in %s", count, want, file)
		}
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	rig.Check(t, err)
	return string(text)
}
