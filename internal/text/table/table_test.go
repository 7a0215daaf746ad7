package table

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestAligned(t *testing.T) {
	table := New("GROUP", ">OFFSET", "MEMBER")
	table.Row("orders", "7", "one")
	table.Row("ä", "12345678")
	want := `
GROUP     OFFSET  MEMBER
orders         7  one
ä       12345678  -
`
	var b strings.Builder
	if err := table.Print(&b, Style{Width: 80}); err != nil || "\n"+b.String() != want {
		t.Errorf("%v\n%s", err, b.String())
	}
}

func TestPrintRespectsWidth(t *testing.T) {
	table := New("GROUP", "TOPIC", ">PARTITION", "MEMBER")
	table.Row(strings.Repeat("g", 60)+"1", "t", "0", "consumer-1-"+strings.Repeat("0", 40)+"-end")
	var b strings.Builder
	if err := table.Print(&b, Style{Width: 80}); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(b.String()) {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 {
			t.Errorf("%d columns: %s", n, line)
		}
	}
	if !strings.Contains(b.String(), "g1 ") || !strings.Contains(b.String(), "-end") {
		t.Errorf("the ends of the ids are missing:\n%s", b.String())
	}
}

// TestDifferentCellsLookDifferent prints names that differ only at their start, in their middle or at their end.
func TestDifferentCellsLookDifferent(t *testing.T) {
	same := strings.Repeat("x", 30)
	for _, names := range [][]string{
		{"a" + same + same, "b" + same + same},
		{same + "a" + same, same + "b" + same},
		{same + same + "a", same + same + "b"},
		{same[:10] + "a" + same + same, same[:10] + "b" + same + same},
		{"…" + same + same, "a" + same + same, "b" + same + same},
	} {
		for width := range 100 {
			table := New("NAME", ">OFFSET")
			for i, n := range names {
				table.Row(n, strings.Repeat("1234567890", i))
			}
			var b strings.Builder
			if err := table.Print(&b, Style{Width: width}); err != nil {
				t.Fatal(err)
			}
			seen := map[string]bool{}
			for _, line := range strings.Split(b.String(), "\n")[1 : len(names)+1] {
				seen[strings.Fields(line)[0]] = true
			}
			if len(seen) != len(names) {
				t.Errorf("some of %q look the same with %d columns:\n%s", names, width, b.String())
			}
		}
	}
}

// TestWideCharacters checks the alignment by terminal width, not by the number of characters.
func TestWideCharacters(t *testing.T) {
	table := New("GROUP", "STATE")
	table.Row("日本語の消費者グループ", "Empty")
	table.Row("cafe\u0301", "Empty")
	table.Row("a-group-that-is-not-short", "Stable")
	want := `
GROUP                  STATE
日本語の消…者グループ  Empty
` + "cafe\u0301" + `                   Empty
a-group-th…-not-short  Stable
`
	var b strings.Builder
	if err := table.Print(&b, Style{Width: 29}); err != nil || "\n"+b.String() != want {
		t.Errorf("%v\n%s", err, b.String())
	}
}

// Clients choose the names of groups, so a name must not send commands to the terminal.
func TestRowEscapesNames(t *testing.T) {
	table := New("GROUP")
	table.Row("a\nb\x1b[31m\x00c d\u202e日")
	var b strings.Builder
	if err := table.Print(&b, Style{}); err != nil {
		t.Fatal(err)
	}
	if want := "GROUP\n" + `a\nb\x1b[31m\x00c d\u202e日` + "\n"; b.String() != want {
		t.Errorf("%q, not %q", b.String(), want)
	}
}

// JSON is read on terminals too, so its names must not contain raw control characters.
func TestJSONEscapesNames(t *testing.T) {
	const name = "a\nb\x1b[31m\u007f\u009b31m\u202e\U000e0001日"
	var b strings.Builder
	if err := json.NewEncoder(JSON(&b)).Encode([]string{name}); err != nil {
		t.Fatal(err)
	}
	if want := `["a\nb\u001b[31m\u007f\u009b31m\u202e\udb40\udc01日"]` + "\n"; b.String() != want {
		t.Errorf("%s, not %s", b.String(), want)
	}
	var read []string
	if err := json.Unmarshal([]byte(b.String()), &read); err != nil || len(read) != 1 || read[0] != name {
		t.Errorf("read as %q, %v", read, err)
	}
}

func TestJSONEscapesAtEachPosition(t *testing.T) {
	for character, escaped := range map[string]string{"\x7f": `\u007f`, "\u009b": `\u009b`, "日": "日", "\xff": "\xff", "~\n": "~\n"} {
		for i := range 40 {
			before, after := strings.Repeat("~", i), strings.Repeat("a", 40-i)
			var b strings.Builder
			if _, err := JSON(&b).Write([]byte(before + character + after)); err != nil || b.String() != before+escaped+after {
				t.Errorf("%q at %d: got %q, %v", character, i, b.String(), err)
			}
		}
	}
}

func TestDigits(t *testing.T) {
	for n, want := range map[int64]string{0: "0", 999: "999", 1000: "1,000", -123456: "-123,456", 1234567: "1,234,567"} {
		if got := Digits(n); got != want {
			t.Errorf("%s, not %s", got, want)
		}
	}
}
