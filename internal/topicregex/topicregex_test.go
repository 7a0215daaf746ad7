package topicregex

import (
	"errors"
	"regexp"
	"strings"
	"testing"
)

// The expected results are those of RE2/J 1.8.
var matches = []struct{ pattern, match, other string }{
	{``, "", "a"},
	{`orders-.*`, "orders-eu", "my-orders-eu"},
	{`a|ab`, "ab", "abb"},
	{`a+?`, "aaa", ""},
	{`a$`, "a", "a\n"},
	{`(?m)a$\n^b`, "a\nb", "a"},
	{`(?s:.).`, "\na", "\n\n"},
	{`(?i)a(?-i)b|c`, "Ab", "C"},
	{`(a(?i)b)c`, "aBc", "aBC"},
	{`a*(?i)*b`, "aaB", "Ab"},
	{`\Qa.b`, "a.b", "a-b"},
	{`\Q)(\E+`, ")((", ")()("},
	{`(?P<x>a)(?<y>b)`, "ab", "a"},
	{`\é\_\141\x62\x{63}\t`, "é_abc\t", "abc"},
	{`a{,2}b{01}`, "a{,2}b{01}", "ab"},
	{`[]a-c-]\b[^[:digit:]\s]`, "-x", "-1"},
	{`\pL\P{^Greek}\p{Old_Italic}`, "aα\U00010300", "aαa"},
	{`[\P{Tai_Le}]`, "a", "\u1950"},
	{`([a-z]{1,63}\.){2,20}`, "eu.orders.", "eu."},
	{`(a{40}){30,}`, strings.Repeat("a", 1240), strings.Repeat("a", 1160)},
	{strings.Repeat("some-other-topic-name|", 1000) + "a", "a", "b"},
}

var faults = map[fault][]string{
	badEscape:         {`\1`, `\Z`, `\C`, `\x6`, `\x{110000}`, `[\b]`, `[a-\d]`},
	badFlags:          {`a(?=b)`, `(?x)a`, `(?-)`, `(?i`, `(?P=x)`},
	badName:           {`(?<!a)b`, `(?P<>a)`, `(?<a-b>c)`},
	badRange:          {`[z-a]`, `[[:foo:]]`, `[[:]`, `\p{greek}`, `\p{Letter}`, `\p{L`, `\p`},
	badCount:          {`a{1001}`, `a{2,1}`, `a{99999999999999999999}`},
	duplicateName:     {`(?<x>a)(?P<x>b)`},
	missingBracket:    {`[`, `[]`, `[a-`},
	missingOperand:    {`*`, `a|+`, `(?i){2}`},
	missingParen:      {`(`, `(\Qa)`},
	nestedRepetition:  {`a**`, `a++`, `a{2}{3}`, `a{*`},
	trailingBackslash: {`a\`},
	unexpectedParen:   {`a)(b`, `)`},

	tooDeep: {strings.Repeat("(", 10_000)},
	tooLarge: {
		`((a{1000}){1000}){1000}`, `((){1000}){1000}`, strings.Repeat(".*", 10_000), strings.Repeat(`\pL`, 1000),
		"(?i)" + strings.Repeat(`[b-\x{1e900}]`, 100), "a" + strings.Repeat("*(?i)", 1000),
	},
	tooLong: {strings.Repeat("a", maxLength+1)},
}

func TestMatchesWholeNames(t *testing.T) {
	for _, tc := range matches {
		re, err := Compile(tc.pattern)
		if err != nil {
			t.Error(err)
		} else if !re.Match(tc.match) || re.Match(tc.other) {
			t.Errorf("%.80q must match %q, but not %q", tc.pattern, tc.match, tc.other)
		}
	}
}

func TestRefuses(t *testing.T) {
	for want, patterns := range faults {
		for _, pattern := range patterns {
			_, err := Compile(pattern)
			if e, ok := errors.AsType[*Error](err); !ok || e.Description != string(want) {
				t.Errorf("%.80q: got %v, want %s", pattern, err, want)
			} else if len(e.Error()) > 2*maxQuoted {
				t.Errorf("%.80q: the error has %d bytes", pattern, len(e.Error()))
			}
		}
	}
	const want = "SubscribedTopicRegex `[` is not a valid regular expression: missing closing ]."
	if err := Check("["); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestKnowsAllUnicodeClasses(t *testing.T) {
	for _, name := range unicodeClasses {
		if _, err := Compile(`\p{` + name + `}\P{` + name + `}`); err != nil {
			t.Error(err)
		}
	}
}

// FuzzCompile checks that each translation is well-formed, and means the same as the pattern does to package regexp.
func FuzzCompile(f *testing.F) {
	for _, tc := range matches {
		f.Add(tc.pattern, tc.match)
	}
	for _, patterns := range faults {
		f.Add(patterns[0], "a")
	}
	f.Fuzz(func(t *testing.T, pattern, name string) {
		re, err := Compile(pattern)
		if err != nil {
			if translated, err := translate(pattern); err == nil {
				t.Fatalf("package regexp refuses %q, the translation of %q", translated, pattern)
			}
			return
		}
		if plain, err := regexp.Compile(pattern); err == nil {
			plain.Longest()
			at := plain.FindStringIndex(name)
			if want := at != nil && at[0] == 0 && at[1] == len(name); re.Match(name) != want {
				t.Fatalf("%q matches %q: got %t, want %t", pattern, name, !want, want)
			}
		}
	})
}
