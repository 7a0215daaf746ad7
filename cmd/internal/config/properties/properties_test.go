package properties

import (
	"slices"
	"strings"
	"testing"
)

// TestPropertiesFormat compares the parser with results of java.util.Properties.
func TestPropertiesFormat(t *testing.T) {
	for _, tc := range []struct{ text, want string }{
		{"a=b", "a>b"},
		{"a = b ", "a>b "},
		{"a:b\nc d\ne\tf", "a>b c>d e>f"},
		{"a", "a>"},
		{"a=", "a>"},
		{"a==b", "a>=b"},
		{"a = : b", "a>: b"},
		{`a\=b=c`, "a=b>c"},
		{`a\ b c`, "a b>c"},
		{"# x\n  ! y \\\na=1", "a>1"},
		{"a=b\\\n   c\\\n# d", "a>bc# d"},
		{"a=b\\\\\nc=d", `a>b\ c>d`},
		{"a=\\\n\nb=1", "a> b>1"},
		{"a=1\r\nb=2\rc=3", "a>1 b>2 c>3"},
		{`a=\u0041\t\q\\`, "a>A\tq\\"},
		{`a=\u00fc\ud83d\ude00!`, "a>ü😀!"},
		{"======\na=1", ">===== a>1"},
		{"a=x\\", "a>x"},
		{" \f\ta=1", "a>1"},
	} {
		entries, err := Parse(tc.text)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range entries {
			got = append(got, e.Key+">"+e.Value)
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%q: got %q, want %q", tc.text, strings.Join(got, " "), tc.want)
		}
	}
}

func TestLineNumbers(t *testing.T) {
	got, err := Parse("\n# c\na=1\\\n2\nb=3")
	if want := []Entry{{"a", "12", 3}, {"b", "3", 5}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if _, err := Parse("a=1\nb=\\u12"); err == nil || !strings.HasPrefix(err.Error(), "line 2: ") {
		t.Errorf("the error of a short escape in line 2 is %v", err)
	}
}

func FuzzProperties(f *testing.F) {
	f.Add("a=b\\\n c\n!x\n\\u0041:\\t")
	f.Fuzz(func(t *testing.T, text string) {
		for _, l := range logicalLines(text) {
			k, v := splitProperty(l.text)
			for _, s := range []string{k, v} {
				if got, err := unescape(s); err == nil && len(got) > len(s) {
					t.Errorf("unescape made %q longer: %q", s, got)
				}
			}
		}
	})
}
