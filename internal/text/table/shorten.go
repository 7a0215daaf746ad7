package table

import "sort"

// shortener shortens the cells of a column to a width. It normally omits the middle of each cell. It omits another part if
// different cells would otherwise look the same.
type shortener struct {
	width int
	start int // how many quarters of the width show the start of the cell; the rest shows its end
}

// starts are the possible values of shortener.start, in order of preference. The start of a name is usually easier to
// recognize than its end.
var starts = []int{2, 3, 4, 1, 0}

// apply shortens a cell to at most s.width terminal columns.
func (s shortener) apply(cell string) string {
	if columns(cell) <= s.width {
		return cell
	}
	runes := []rune(cell)
	from, to := 0, len(runes)
	for room := (s.width - 1) * s.start / 4; from < to && column(runes[from]) <= room; from++ {
		room -= column(runes[from])
	}
	for room := s.width - 1 - columns(string(runes[:from])); to > from && column(runes[to-1]) <= room; to-- {
		room -= column(runes[to-1])
	}
	return string(runes[:from]) + "…" + string(runes[to:])
}

// Fit shortens a text that needs more terminal columns than the limit. It omits the middle of the text.
func Fit(s string, limit int) string { return shortener{limit, starts[0]}.apply(s) }

// fit returns how to shorten each column so that, if possible, no line needs more terminal columns than the limit. If
// the limit is 0, nothing is shortened. Headers and numbers are never shortened.
func (t *Table) fit(limit int) []shortener {
	fitted := make([]shortener, len(t.header))
	total := -gap
	for i, h := range t.header {
		width := columns(h)
		for _, row := range t.rows {
			width = max(width, columns(row.cell(i)))
		}
		fitted[i] = shortener{width, starts[0]}
		total += width + gap
	}
	if limit <= 0 || total <= limit {
		return fitted
	}
	least := make([]int, len(t.header))
	for i := range least {
		least[i] = t.leastWidth(i, fitted[i].width)
	}
	for total > limit {
		widest := -1
		for i, s := range fitted {
			if s.width > least[i] && (widest < 0 || s.width > fitted[widest].width) {
				widest = i
			}
		}
		if widest < 0 {
			break
		}
		fitted[widest].width--
		total--
	}
	for i := range fitted {
		fitted[i], _ = t.distinct(i, fitted[i].width)
	}
	return fitted
}

// leastWidth returns the smallest width of a column at which different cells still look different.
func (t *Table) leastWidth(column, full int) int {
	if t.numbers[column] {
		return full
	}
	least := max(columns(t.header[column]), 3)
	return least + sort.Search(full-least, func(more int) bool {
		_, ok := t.distinct(column, least+more)
		return ok
	})
}

// distinct returns how to shorten a column to a width without making different cells equal. It returns false if that is
// impossible.
func (t *Table) distinct(column, width int) (shortener, bool) {
next:
	for _, start := range starts {
		s := shortener{width, start}
		cells := map[string]string{}
		for _, row := range t.rows {
			short := s.apply(row.cell(column))
			if other, has := cells[short]; has && other != row.cell(column) {
				continue next
			}
			cells[short] = row.cell(column)
		}
		return s, true
	}
	return shortener{width, starts[0]}, false
}
