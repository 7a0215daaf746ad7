package offsets

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/textfile"
)

// The CSV of kafka-consumer-groups has the columns topic, partition and offset for one group. For several groups, the
// group comes first.

var (
	// needsMark matches names that a spreadsheet would run as a formula, or that look like slips: empty, or with spaces
	// around them. In a file, they have an apostrophe before them. Apostrophes that they begin with are skipped, so that
	// removing the mark is never ambiguous.
	needsMark = regexp.MustCompile(`^'*($|[=+\-@＝＋－＠\s])|\s$`)
	plainCell = regexp.MustCompile(`^[\w.-]+$`)
)

// formatCSV returns the new offsets of plans. The function show gets each name last.
func formatCSV(plans []*adminpb.OffsetsPlan, withGroup bool, show func(string) string) string {
	cell := func(name string) string {
		if needsMark.MatchString(name) {
			name = "'" + name
		}
		if !plainCell.MatchString(name) { // a spreadsheet may also split cells at semicolons, tabs or spaces
			name = `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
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
	isPadded  bool // the group has spaces around it, and neither a mark nor the command confirms them
	offset    int64
}

// parseCSV reads the offsets in a file. The argument named has the groups on the command line.
func parseCSV(text []byte, named []string) ([]csvOffset, error) {
	rows, err := splitRows(text)
	if err != nil {
		return nil, err
	}
	columns, rows, err := findColumns(rows)
	if err != nil {
		return nil, err
	}
	hasGroup := slices.Contains(columns, "group")
	if !hasGroup && len(named) != 1 {
		return nil, errors.New("the rows have no group: name exactly one group in the command")
	}
	offsets, cells, names := make([]csvOffset, 0, len(rows)), map[string]string{}, sharedNames{}
	for i, r := range rows {
		rows[i].cells = nil // frees the line
		if len(r.cells) > len(columns) {
			return nil, fmt.Errorf("line %d has %d cells: use the columns %s", r.line, len(r.cells), strings.Join(columns, ", "))
		}
		clear(cells)
		for i, cell := range r.cells {
			cells[columns[i]] = cell
		}
		o, err := parseRow(cells)
		o.line = r.line
		switch {
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", r.line, err)
		case !hasGroup:
			o.group = named[0]
		case o.group != cells["group"], slices.Contains(named, o.group): // it is marked or named, so it is exact
		case strings.TrimSpace(o.group) == "":
			return nil, fmt.Errorf("line %d: the group %q is blank: correct it, or name it in the command", r.line, o.group)
		default:
			o.isPadded = o.group != strings.TrimSpace(o.group)
		}
		o.group, o.topic = names.share(o.group), names.share(o.topic)
		offsets = append(offsets, o)
	}
	return offsets, nil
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

// headings maps the letters in the cells of a header to columns. Columns with remarks are ignored.
var headings = map[string]string{
	"group": "group", "groupid": "group", "consumergroup": "group", "topic": "topic", "topicname": "topic", "partition": "partition",
	"offset": "offset", "newoffset": "offset", "note": "remark", "comment": "remark",
}

var nonLetters = regexp.MustCompile(`[\s_.#-]`)

// findColumns returns the meaning of each column, and the rows below the header. The header is optional.
func findColumns(rows []csvRow) (columns []string, data []csvRow, err error) {
	if len(rows) == 0 {
		return nil, nil, errors.New("it has no offsets")
	}
	first := rows[0]
	for _, cell := range first.cells {
		columns = append(columns, headings[nonLetters.ReplaceAllString(strings.ToLower(cell), "")])
	}
	const forms = "use the columns topic, partition, offset, or group, topic, partition, offset"
	if !slices.Contains(columns, "partition") || strings.ContainsAny(strings.Join(first.cells, ""), "0123456789") {
		if n := len(first.cells); n != 3 && n != 4 {
			return nil, nil, fmt.Errorf("line %d does not have three or four cells: %s", first.line, forms)
		}
		return []string{"group", "topic", "partition", "offset"}[4-len(first.cells):], rows, nil
	}
	for i, c := range columns {
		if c == "" && slices.Contains(columns, "group") { // otherwise it may be the group, under another heading
			c, columns[i] = "remark", "remark"
		}
		if c == "" || c != "remark" && slices.Index(columns, c) != i {
			return nil, nil, fmt.Errorf("line %d: the column %.40q is unknown or repeated: %s", first.line, first.cells[i], forms)
		}
	}
	for _, c := range []string{"topic", "offset"} {
		if !slices.Contains(columns, c) {
			return nil, nil, fmt.Errorf("line %d: the column %s is missing: %s", first.line, c, forms)
		}
	}
	if len(rows) == 1 {
		return nil, nil, errors.New("it has no offsets")
	}
	return columns, rows[1:], nil
}

type csvRow struct {
	line  int
	cells []string
}

// splitRows returns the rows that are not empty, without the empty cells at their ends.
func splitRows(text []byte) (rows []csvRow, err error) {
	text, separator := prepareCSV(text)
	if err := checkShape(text, byte(separator)); err != nil {
		return nil, err
	}
	r := csv.NewReader(bytes.NewReader(text))
	r.Comma, r.FieldsPerRecord = separator, -1
	for {
		cells, err := r.Read()
		if errors.Is(err, io.EOF) {
			return rows, nil
		} else if err != nil {
			return nil, err
		}
		for len(cells) > 0 && strings.TrimSpace(cells[len(cells)-1]) == "" {
			cells = cells[:len(cells)-1]
		}
		if isExcelHint := len(rows) == 0 && slices.Equal(cells, []string{"sep="}); len(cells) > 0 && !isExcelHint {
			line, _ := r.FieldPos(0)
			rows = append(rows, csvRow{line, cells})
		}
	}
}

// checkShape limits the rows and cells before package csv allocates them.
func checkShape(text []byte, separator byte) error {
	var isQuoted bool
	var rows, columns, cells int
	for _, c := range text {
		switch {
		case c == '"':
			isQuoted = !isQuoted
		case isQuoted:
		case c == separator:
			columns++
			cells++
		case c == '\n':
			rows, columns, cells = rows+1, 0, cells+1
		}
		if rows > csvLimit.Lines || columns >= maxColumns || cells > maxCells {
			return textfile.Exceeded("it has more than the limit of %d rows, %d columns or %d cells", csvLimit.Lines, maxColumns, maxCells)
		}
	}
	return nil
}

// prepareCSV adapts line breaks for package csv, and finds the separator. That is the last one in the first row,
// because a row ends with numbers, while its group may contain the other separators.
func prepareCSV(text []byte) (prepared []byte, separator rune) {
	var isQuoted, isFound bool
	prepared = make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		if !isQuoted && i > 0 && text[i-1] == '\n' && bytes.HasPrefix(text[i:], []byte(textfile.BOM)) { // files may have been concatenated
			i += len(textfile.BOM) - 1
			continue
		}
		c, isCRLF := text[i], bytes.HasPrefix(text[i:], []byte("\r\n"))
		switch {
		case c == '"':
			isQuoted = !isQuoted
		case isQuoted && isCRLF: // package csv removes one CR, even from a name
			prepared = append(prepared, '\r')
		case isQuoted, isCRLF:
		case c == '\r', c == '\n':
			c, isFound = '\n', separator != 0
		case !isFound && (c == ',' || c == ';' || c == '\t'):
			separator = rune(c)
		}
		prepared = append(prepared, c)
	}
	return prepared, cmp.Or(separator, ',')
}
