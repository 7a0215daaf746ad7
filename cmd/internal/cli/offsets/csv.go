package offsets

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// The CSV of kafka-consumer-groups has the columns topic, partition and offset for one group. For several groups, the
// group comes first.

var (
	// needsMark matches the names that get a leading apostrophe in a CSV file. These are names that a spreadsheet would run as a
	// formula, and names that look like mistakes because they are empty or have spaces around them. If such a name already begins
	// with apostrophes, it gets one more, so that a reader knows when to remove one.
	needsMark = regexp.MustCompile(`^'*($|[=+\-@＝＋－＠\s\x{feff}])|\s$`)
	plainCell = regexp.MustCompile(`^[\w.-]+$`)
	// inQuotes escapes a name for a quoted cell. It also doubles the CR of a CRLF, because package csv removes one CR even inside
	// quotes.
	inQuotes = strings.NewReplacer(`"`, `""`, "\r\n", "\r\r\n")
)

// formatCSV returns the new offsets of plans as CSV. It passes each group and topic through the function show, after quoting it.
func formatCSV(plans []*adminpb.OffsetsPlan, withGroup bool, show func(string) string) string {
	cell := func(name string) string {
		if needsMark.MatchString(name) {
			name = "'" + name
		}
		if !plainCell.MatchString(name) { // a spreadsheet may also split cells at semicolons, tabs or spaces
			name = `"` + inQuotes.Replace(name) + `"`
		}
		return show(name)
	}
	var b strings.Builder
	for _, plan := range plans {
		for _, c := range plan.GetChanges() {
			if withGroup {
				b.WriteString(cell(plan.GetGroup()) + ",")
			}
			fmt.Fprintf(&b, "%s,%d,%d\n", cell(c.GetTopic()), c.GetPartition(), c.GetNew())
		}
	}
	return b.String()
}

func unmark(cell string) string {
	if name, ok := strings.CutPrefix(cell, "'"); ok && needsMark.MatchString(name) {
		return name
	}
	return cell
}

// csvOffset is a row of a file.
type csvOffset struct {
	line      int
	group     string
	topic     string
	partition int32
	isPadded  bool // the group id has spaces around it, and neither a leading apostrophe nor the command line shows that they are intended
	offset    int64
}

const csvForms = "use the columns topic, partition, offset, or group, topic, partition, offset"

// parseCSV reads the offsets in a file. It also returns the names of the columns that it has ignored. The argument named lists
// the groups that were given on the command line.
func parseCSV(text io.Reader, named []string) (offsets []csvOffset, ignored []string, _ error) {
	head, next := openTable(text)
	first, err := next()
	if errors.Is(err, io.EOF) {
		return nil, nil, errNoOffsets
	} else if err != nil {
		return nil, nil, err
	}
	columns, ignored, err := findColumns(first, head)
	if err != nil {
		return nil, nil, err
	}
	if !slices.Contains(columns, "group") && len(named) != 1 {
		return nil, nil, errors.New("the rows have no group: name exactly one group in the command")
	}
	names, hasHeader := newSharedNames(), first.isHeader()
	for r := first; !errors.Is(err, io.EOF); r, err = next() {
		if err != nil {
			return nil, nil, err
		}
		if hasHeader && slices.Equal(r.cells, first.cells) { // concatenated files repeat the header
			continue
		}
		o, err := parseOffset(r, columns, named)
		if err != nil {
			return nil, nil, err
		}
		o.group, o.topic = names.share(o.group), names.share(o.topic)
		if err := names.checkSize(); err != nil {
			return nil, nil, err
		}
		offsets = append(offsets, o)
	}
	if offsets == nil {
		return nil, nil, errNoOffsets
	}
	return offsets, ignored, nil
}

var errNoOffsets = errors.New("it has no offsets")

func parseOffset(r csvRow, columns, named []string) (csvOffset, error) {
	cells := map[string]string{}
	for i, cell := range r.cells {
		if i < len(columns) && columns[i] != "" {
			cells[columns[i]] = cell
		} else if strings.TrimSpace(cell) != "" {
			return csvOffset{}, fmt.Errorf("line %d has %d cells, and cell %d belongs to no column: %s", r.line, len(r.cells), i+1, csvForms)
		}
	}
	o, err := parseRow(cells)
	o.line = r.line
	switch {
	case err != nil:
		return o, fmt.Errorf("line %d: %w", r.line, err)
	case !slices.Contains(columns, "group"):
		o.group = named[0]
	case o.group != cells["group"], slices.Contains(named, o.group): // the id has a leading apostrophe or is on the command line, so its spaces are intended
	case strings.TrimSpace(o.group) == "":
		return o, fmt.Errorf("line %d: the group %q is blank: correct it, or name it in the command", r.line, o.group)
	default:
		o.isPadded = o.group != strings.TrimSpace(o.group)
	}
	return o, nil
}

func parseRow(cells map[string]string) (csvOffset, error) {
	partition, err := parseNumber[int32]("the partition", strings.TrimSpace(cells["partition"]))
	offset, err2 := parseNumber[int64]("the offset", strings.TrimSpace(cells["offset"]))
	o := csvOffset{group: unmark(cells["group"]), topic: unmark(strings.TrimSpace(cells["topic"])), partition: partition, offset: offset}
	switch {
	case o.topic == "":
		return o, errors.New("the topic is blank")
	case partition < 0 || offset < 0:
		return o, errors.New("the partition and the offset must not be negative")
	}
	return o, cmp.Or(err, err2)
}

// headings maps a header cell, reduced to its letters, to the meaning of its column. Columns with remarks are ignored.
var headings = map[string]string{
	"group": "group", "groupid": "group", "consumergroup": "group", "topic": "topic", "topicname": "topic", "partition": "partition",
	"offset": "offset", "newoffset": "offset", "note": "remark", "comment": "remark",
}

var nonLetters = regexp.MustCompile(`[\s_.#-]`)

func heading(cell string) string {
	return headings[nonLetters.ReplaceAllString(strings.ToLower(cell), "")]
}

var wholeNumber = regexp.MustCompile(`^\s*\d+\s*$`)

// isData reports whether a row ends with a partition and an offset, as in a file without a header.
func (r csvRow) isData() bool {
	n := len(r.cells)
	return n >= 3 && wholeNumber.MatchString(r.cells[n-2]) && wholeNumber.MatchString(r.cells[n-1])
}

// isHeader reports whether a row is a header: it has the heading "partition", and also "topic" or "offset".
func (r csvRow) isHeader() bool {
	has := func(column string) bool {
		return slices.ContainsFunc(r.cells, func(cell string) bool { return heading(cell) == column })
	}
	return !r.isData() && has("partition") && (has("topic") || has("offset"))
}

func (r csvRow) beginsTable() bool { return r.isData() || r.isHeader() }

// findColumns returns the meaning of each column, judging by the table's first row. The meaning is "" for a column that is empty
// in all rows of head.
func findColumns(first csvRow, head []csvRow) (columns, ignored []string, _ error) {
	var used []int
	for i, cell := range first.cells {
		if cell != "" || slices.ContainsFunc(head, func(r csvRow) bool { return i < len(r.cells) && r.cells[i] != "" }) {
			used = append(used, i)
		}
	}
	columns = make([]string, len(first.cells))
	if !first.isHeader() {
		if len(used) != 3 && len(used) != 4 {
			return nil, nil, fmt.Errorf("line %d does not have three or four cells: %s", first.line, csvForms)
		}
		for i, column := range []string{"group", "topic", "partition", "offset"}[4-len(used):] {
			columns[used[i]] = column
		}
		return columns, nil, nil
	}
	hasGroup := slices.ContainsFunc(first.cells, func(cell string) bool { return heading(cell) == "group" })
	for _, i := range used {
		name := fmt.Sprintf("%.40q", first.cells[i])
		if first.cells[i] == "" {
			name = strconv.Itoa(i + 1)
		}
		switch column := heading(first.cells[i]); {
		case column == "remark", column == "" && hasGroup: // ignore an unknown column only if there is a column "group"; otherwise the unknown column may hold the group ids
			columns[i], ignored = "remark", append(ignored, name)
		case column == "", slices.Contains(columns, column):
			return nil, nil, fmt.Errorf("line %d: the column %s is unknown or repeated: %s", first.line, name, csvForms)
		default:
			columns[i] = column
		}
	}
	for _, c := range []string{"topic", "offset"} {
		if !slices.Contains(columns, c) {
			return nil, nil, fmt.Errorf("line %d: the column %s is missing: %s", first.line, c, csvForms)
		}
	}
	return columns, ignored, nil
}
