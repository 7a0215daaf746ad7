//go:build linux

package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/internal/quantile"
)

// table collects the values of all rounds.
type table struct {
	columns   []string
	hasRatios bool // each column after the first is followed by its ratio to the first
	rows      []row
}

type row struct {
	label  string
	values [][]float64 // by column and round
}

func comparisonOf(servers []*server) *table {
	t := &table{hasRatios: true}
	for _, s := range servers {
		t.columns = append(t.columns, s.name)
	}
	return t
}

// add adds one round's value to a cell.
func (t *table) add(label string, column int, value float64) {
	i := slices.IndexFunc(t.rows, func(r row) bool { return r.label == label })
	if i < 0 {
		i, t.rows = len(t.rows), append(t.rows, row{label, make([][]float64, len(t.columns))})
	}
	t.rows[i].values[column] = append(t.rows[i].values[column], value)
}

func (t *table) print(out io.Writer) {
	header := t.line("", func(i int) string { return t.columns[i] }, func(int) string { return "ratio" })
	fmt.Fprintf(out, "%s\n|%s\n", header, strings.Repeat("---|", strings.Count(header, "|")-1))
	for _, r := range t.rows {
		fmt.Fprintln(out, t.line(r.label, func(i int) string { return formatNumber(quantile.Median(r.values[i])) }, r.ratio))
	}
	fmt.Fprintln(out)
}

func (t *table) line(label string, value, ratio func(column int) string) string {
	line := strings.TrimSpace("| "+label) + " |"
	for i := range t.columns {
		line += " " + value(i) + " |"
		if i > 0 && t.hasRatios {
			line += " " + ratio(i) + " |"
		}
	}
	return line
}

func (r row) ratio(column int) string {
	var ratios []float64
	for round, value := range r.values[column] {
		ratios = append(ratios, value/r.values[0][round])
	}
	return fmt.Sprintf("%s (%s–%s)",
		formatNumber(quantile.Median(ratios)), formatNumber(quantile.Of(ratios, 0.25)), formatNumber(quantile.Of(ratios, 0.75)))
}

// formatNumber keeps two or three significant digits of a small number, and separates the thousands of a large one.
func formatNumber(x float64) string {
	decimals := 0
	for _, limit := range []float64{100, 10, 0.1, 0.01} {
		if x < limit {
			decimals++
		}
	}
	text := strconv.FormatFloat(x, 'f', decimals, 64)
	for i := len(text) - 3; i > 0 && decimals == 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
