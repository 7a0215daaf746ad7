package topicregex

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// fault describes what is wrong with a pattern.
type fault string

const (
	badEscape         fault = "invalid escape sequence"
	badFlags          fault = "invalid or unsupported Perl syntax"
	badName           fault = "invalid named capture"
	badRange          fault = "invalid character class range"
	badCount          fault = "invalid repeat count"
	duplicateName     fault = "duplicate capture group name"
	missingBracket    fault = "missing closing ]"
	missingOperand    fault = "missing argument to repetition operator"
	missingParen      fault = "missing closing )"
	nestedRepetition  fault = "invalid nested repetition operator"
	trailingBackslash fault = "trailing backslash at end of expression"
	unexpectedParen   fault = "regexp/syntax: internal error" // RE2/J gives this text for an unmatched ")"

	// These faults are kcoord's own. RE2/J has no limits, so it has no such errors.
	tooDeep  fault = "expression nests too deeply"
	tooLarge fault = "expression too large"
	tooLong  fault = "expression longer than 32767 bytes"
)

const (
	// maxCount is the highest count in braces. Package regexp also applies it to the product of nested counts.
	maxCount = 1000
	// branchSize is how much each branch, such as a |, adds to the size of a pattern. A branch is costly because it can add a
	// thread that the matcher runs for every character.
	branchSize = 10
)

var (
	countSyntax = regexp.MustCompile(`^\{(0|[1-9]\d*)(,(0|[1-9]\d*)?)?\}`)
	flagsSyntax = regexp.MustCompile(`^\?([imsU]*)(?:-([imsU]+))?([:)])`)
	nameSyntax  = regexp.MustCompile(`^\?P?<(\w+)>`)
)

// flags are the flags of a pattern that affect whether a name matches. Greediness has no such effect, so it is left out.
type flags struct{ fold, multiline, dotAll bool }

// operand describes the last item in the translated pattern. A repetition operator that follows applies to this item.
type operand struct {
	start      int // the position of the operand in parser.out
	size       int
	count      int // the highest product of nested repetition counts in the operand
	isRepeated bool
}

// parser translates a pattern to Go's syntax. It writes the active flags into each operand, as in (?i:a). So the text of an
// operand keeps its meaning when it is copied.
type parser struct {
	rest  string
	out   []byte
	size  int
	names map[string]bool
	fault fault // the first fault that the parser has found
}

// translate returns an equivalent of the pattern in Go's syntax.
func translate(pattern string) (string, error) {
	p := parser{rest: pattern, names: map[string]bool{}}
	if len(pattern) > maxLength {
		p.fail(tooLong)
	}
	p.alternatives(flags{}, 0)
	if p.rest != "" {
		p.fail(unexpectedParen)
	}
	if p.fault != "" {
		return "", &Error{pattern, string(p.fault)}
	}
	return string(p.out), nil
}

// fail records a fault and drops the rest of the pattern, which ends all loops.
func (p *parser) fail(f fault) {
	if p.fault == "" {
		p.fault = f
	}
	p.rest = ""
}

func (p *parser) grow(size int) {
	if p.size += size; p.size > maxSize {
		p.fail(tooLarge)
	}
}

func (p *parser) accept(prefix string) (found bool) {
	p.rest, found = strings.CutPrefix(p.rest, prefix)
	return found
}

func (p *parser) next() rune {
	r, n := utf8.DecodeRuneInString(p.rest)
	p.rest = p.rest[n:]
	return r
}

// alternatives translates the pattern up to a closing parenthesis or its end. It returns the highest product of nested repetition
// counts in that part, for example 6 for (a{2}){3}.
func (p *parser) alternatives(f flags, depth int) (count int) {
	var last operand // the previous operand; its size is 0 if there is none
	afterOperator := false
	for count = 1; p.rest != "" && p.rest[0] != ')'; count = max(count, last.count) {
		if least, most, found := p.operator(); found {
			switch {
			case afterOperator:
				p.fail(nestedRepetition)
			case last.size == 0:
				p.fail(missingOperand)
			default:
				last = p.repeat(last, least, most)
			}
			afterOperator = true
			continue
		}
		afterOperator = p.rest[0] == '{' // RE2/J counts even a literal brace as a repetition operator
		switch {
		case p.accept("|"):
			p.out, last = append(p.out, '|'), operand{}
			p.grow(branchSize)
		case p.accept(`\Q`):
			var quoted string
			quoted, p.rest, _ = strings.Cut(p.rest, `\E`)
			for _, r := range quoted {
				last = p.emit(literal(r), "i", f.fold, 1)
			}
		case p.accept("("):
			if inner, opens := p.groupFlags(f); opens {
				last = p.group(inner, depth+1)
			} else {
				f = inner
			}
		default:
			last = p.atom(f)
		}
	}
	return count
}

// groupFlags parses the text after an opening parenthesis. It returns the flags that apply from here on. opens is true if the
// parenthesis opens a group, and false if it only sets flags, as in (?i).
func (p *parser) groupFlags(f flags) (_ flags, opens bool) {
	if !strings.HasPrefix(p.rest, "?") {
		return f, true
	}
	if strings.HasPrefix(p.rest, "?P<") || strings.HasPrefix(p.rest, "?<") {
		switch m := nameSyntax.FindStringSubmatch(p.rest); {
		case m == nil:
			p.fail(badName)
		case p.names[m[1]]:
			p.fail(duplicateName)
		default:
			p.names[m[1]], p.rest = true, p.rest[len(m[0]):]
		}
		return f, true
	}
	m := flagsSyntax.FindStringSubmatch(p.rest)
	if m == nil {
		p.fail(badFlags)
		return f, false
	}
	p.rest = p.rest[len(m[0]):]
	is := func(flag string, was bool) bool {
		return (was || strings.Contains(m[1], flag)) && !strings.Contains(m[2], flag)
	}
	return flags{is("i", f.fold), is("m", f.multiline), is("s", f.dotAll)}, m[3] == ":"
}

func (p *parser) group(f flags, depth int) operand {
	if depth > maxDepth {
		p.fail(tooDeep)
	}
	start, before := len(p.out), p.size
	p.out = append(p.out, "(?:"...)
	count := p.alternatives(f, depth)
	if !p.accept(")") {
		p.fail(missingParen)
	}
	p.out = append(p.out, ')')
	p.grow(1)
	return operand{start: start, size: p.size - before, count: count}
}

// atom translates one character, class or assertion.
func (p *parser) atom(f flags) operand {
	for _, assertion := range []string{"^", "$", `\A`, `\z`, `\b`, `\B`} {
		if p.accept(assertion) {
			return p.emit(assertion, "m", f.multiline, 1)
		}
	}
	switch {
	case p.accept("."):
		return p.emit(".", "s", f.dotAll, 1)
	case p.accept("["):
		text, size := p.class(f.fold)
		return p.emit(text, "i", f.fold, size)
	}
	if text, size := p.escapedClass(f.fold); text != "" {
		return p.emit("["+text+"]", "i", f.fold, size)
	}
	return p.emit(literal(p.character()), "i", f.fold, 1)
}

// emit appends text to the output as one operand. The argument isSet says whether the given flag is on. If so, emit wraps the
// text in a group that sets the flag, as in (?i:a).
func (p *parser) emit(text, flag string, isSet bool, size int) operand {
	o := operand{start: len(p.out), size: size, count: 1}
	if isSet {
		text = "(?" + flag + ":" + text + ")"
	}
	p.out = append(p.out, text...)
	p.grow(size)
	return o
}

// operator reads a repetition operator, if one follows. most is -1 if it has no upper bound.
func (p *parser) operator() (least, most int, found bool) {
	switch {
	case p.accept("*"):
		least, most = 0, -1
	case p.accept("+"):
		least, most = 1, -1
	case p.accept("?"):
		least, most = 0, 1
	case p.rest[0] != '{':
		return 0, 0, false
	default:
		m := countSyntax.FindStringSubmatch(p.rest)
		if m == nil {
			return 0, 0, false
		}
		p.rest = p.rest[len(m[0]):]
		least, _ = strconv.Atoi(m[1]) // the highest int if it overflows
		switch m[2] {
		case "":
			most = least
		case ",":
			most = -1
		default:
			most, _ = strconv.Atoi(m[3])
		}
		if least > maxCount || most > maxCount || most >= 0 && least > most {
			p.fail(badCount)
			return 0, 0, true
		}
	}
	p.accept("?") // not greedy
	return least, most, true
}

func (p *parser) repeat(o operand, least, most int) operand {
	copies, branches := max(least, most, 1), most-least
	if most < 0 {
		branches = 1
	}
	size := o.size*copies + branches*branchSize
	p.grow(size - o.size)
	if p.fault != "" {
		return o
	}
	if o.isRepeated { // the operand is repeated a second time, as in a*(?i)*
		p.grow(len(p.out) - o.start)
		p.out = append(p.out[:o.start], "(?:"+string(p.out[o.start:])+")"...)
	}
	switch {
	case o.count*copies > maxCount:
		text := string(p.out[o.start:])
		optional := text + "?"
		if most < 0 {
			optional = text + "*"
		}
		p.out = append(p.out[:o.start], strings.Repeat(text, least)+strings.Repeat(optional, branches)...)
		copies = 1
	case most < 0:
		p.out = fmt.Appendf(p.out, "{%d,}", least)
	default:
		p.out = fmt.Appendf(p.out, "{%d,%d}", least, most)
	}
	return operand{start: o.start, size: size, count: o.count * copies, isRepeated: true}
}
