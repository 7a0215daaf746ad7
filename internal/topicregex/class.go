package topicregex

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// unicodeClassSize is how much a class such as \pL adds to a pattern's estimated size. Such a class has hundreds of ranges.
	unicodeClassSize = 200
	// foldsPerSize is how many characters of a case-insensitive range, such as (?i)[a-z], add 1 to a pattern's estimated size.
	// Such a range is costly because the compiler looks up the other cases of each character.
	foldsPerSize = 16
	// maxFolded is higher than the code point of any character that has upper and lower case.
	maxFolded = 0x1ffff
)

var (
	octalSyntax = regexp.MustCompile(`^(?:0[0-7]{0,2}|[1-7][0-7]{1,2})`)
	hexSyntax   = regexp.MustCompile(`^x(?:([[:xdigit:]]{2})|\{([[:xdigit:]]+)\})`)

	posixClasses = strings.Fields("alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit")

	// unicodeClasses lists the names that RE2/J knows. Go knows more, and ignores their case.
	unicodeClasses = strings.Fields(`Any C Cc Cf Co Cs L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps
		S Sc Sk Sm So Z Zl Zp Zs Arabic Armenian Avestan Balinese Bamum Batak Bengali Bopomofo Brahmi Braille Buginese
		Buhid Canadian_Aboriginal Carian Cham Cherokee Common Coptic Cuneiform Cypriot Cyrillic Deseret Devanagari
		Egyptian_Hieroglyphs Ethiopic Georgian Glagolitic Gothic Greek Gujarati Gurmukhi Han Hangul Hanunoo Hebrew Hiragana
		Imperial_Aramaic Inherited Inscriptional_Pahlavi Inscriptional_Parthian Javanese Kaithi Kannada Katakana Kayah_Li
		Kharoshthi Khmer Lao Latin Lepcha Limbu Linear_B Lisu Lycian Lydian Malayalam Mandaic Meetei_Mayek Mongolian Myanmar
		New_Tai_Lue Nko Ogham Ol_Chiki Old_Italic Old_Persian Old_South_Arabian Old_Turkic Oriya Osmanya Phags_Pa Phoenician
		Rejang Runic Samaritan Saurashtra Shavian Sinhala Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham
		Tai_Viet Tamil Telugu Thaana Thai Tibetan Tifinagh Ugaritic Unknown Vai Yi`)
)

// literal returns text that stands for r, inside and outside of a class.
func literal(r rune) string {
	if isASCIIAlphanumeric(r) {
		return string(r)
	}
	return `\x{` + strconv.FormatInt(int64(r), 16) + "}"
}

func isASCIIAlphanumeric(r rune) bool {
	return r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r))
}

// class translates what follows an opening bracket.
func (p *parser) class(fold bool) (text string, size int) {
	out := []byte("[")
	if p.accept("^") {
		out = append(out, '^')
	}
	size = 1
	for first := true; p.fault == "" && (first || !p.accept("]")); first = false {
		item, n := p.classItem(fold)
		out, size = append(out, item...), size+n
	}
	return string(out) + "]", size + len(out)/64
}

func (p *parser) classItem(fold bool) (text string, size int) {
	if strings.HasPrefix(p.rest, "[:") {
		if before, after, found := strings.Cut(p.rest, ":]"); found {
			p.rest = after
			if !slices.Contains(posixClasses, strings.TrimPrefix(strings.TrimPrefix(before, "[:"), "^")) {
				p.fail(badRange)
			}
			return before + ":]", 0
		}
		size = len(p.rest) / 64 // the failed search for ":]" was work, so it adds to the pattern's estimated size
	}
	if text, size := p.escapedClass(fold); text != "" {
		return text, size - 1
	}
	low := p.character()
	if strings.HasPrefix(p.rest, "-]") || !p.accept("-") {
		return literal(low), size
	}
	high := p.character()
	if high < low {
		p.fail(badRange)
	}
	if fold {
		size += int(min(high, maxFolded)-min(low, maxFolded)) / foldsPerSize
	}
	return literal(low) + "-" + literal(high), size
}

// escapedClass translates a class such as \d or \p{Greek} at the start of p.rest. The result is for use within brackets. It is
// empty if p.rest does not begin with such a class.
func (p *parser) escapedClass(fold bool) (text string, size int) {
	if len(p.rest) < 2 || p.rest[0] != '\\' || !strings.Contains("dDsSwWpP", p.rest[1:2]) {
		return "", 0
	}
	text, p.rest = p.rest[:2], p.rest[2:]
	if text != `\p` && text != `\P` {
		return text, 1
	}
	name, closed := "", true
	if p.accept("{") {
		name, p.rest, closed = strings.Cut(p.rest, "}")
	} else {
		name = string(p.next())
	}
	name, negated := strings.CutPrefix(name, "^")
	if !closed || !slices.Contains(unicodeClasses, name) {
		p.fail(badRange)
	}
	negated = negated != (text == `\P`)
	if name == "Unknown" {
		name = "Cn" // Go lists unassigned characters as a category, not as a script
	}
	switch script := unicode.Scripts[name]; {
	case script != nil && strings.Contains(name, "_"): // package regexp does not find these names
		if negated && fold {
			return ranges(script, negated), maxFolded / foldsPerSize
		}
		return ranges(script, negated), unicodeClassSize
	case negated:
		return `\P{` + name + "}", unicodeClassSize
	}
	return `\p{` + name + "}", unicodeClassSize
}

// ranges returns the characters of a Unicode table as text for use within the brackets of a character class. If negated is set,
// it returns all characters outside the table.
func ranges(table *unicode.RangeTable, negated bool) string {
	var text strings.Builder
	var next rune // the first character after the last range
	span := func(low, high rune) { text.WriteString(literal(low) + "-" + literal(high)) }
	add := func(low, high, stride rune) {
		length := rune(0)
		if stride == 1 {
			length, stride = high-low, high-low+1
		}
		for r := low; r <= high; r += stride {
			if !negated {
				span(r, r+length)
			} else if next < r {
				span(next, r-1)
			}
			next = r + length + 1
		}
	}
	for _, r := range table.R16 {
		add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
	}
	for _, r := range table.R32 {
		add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
	}
	if negated {
		span(next, unicode.MaxRune)
	}
	return text.String()
}

// character reads a plain or an escaped character.
func (p *parser) character() rune {
	switch {
	case p.rest == "":
		p.fail(missingBracket) // the pattern can be exhausted here only inside a character class
		return 0
	case !p.accept(`\`):
		return p.next()
	case p.rest == "":
		p.fail(trailingBackslash)
		return 0
	}
	if digits := octalSyntax.FindString(p.rest); digits != "" {
		p.rest = p.rest[len(digits):]
		return p.number(digits, 8)
	}
	if m := hexSyntax.FindStringSubmatch(p.rest); m != nil {
		p.rest = p.rest[len(m[0]):]
		return p.number(m[1]+m[2], 16)
	}
	r := p.next()
	if i := strings.IndexRune("afnrtv", r); i >= 0 {
		return rune("\a\f\n\r\t\v"[i])
	}
	if isASCIIAlphanumeric(r) {
		p.fail(badEscape)
	}
	return r
}

func (p *parser) number(digits string, base int) rune {
	n, err := strconv.ParseInt(digits, base, 32)
	if err != nil || n > unicode.MaxRune {
		p.fail(badEscape)
		return 0
	}
	return rune(n)
}
