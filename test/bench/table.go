//go:build linux

package main

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/test/helpers/quantile"
)

// table collects the values of all rounds.
type table struct {
	title     string // optional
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

// addAll adds the values of a table with the same columns.
func (t *table) addAll(other *table) {
	for _, r := range other.rows {
		for column, values := range r.values {
			for _, value := range values {
				t.add(r.label, column, value)
			}
		}
	}
}

// median returns the value of a cell.
func (t *table) median(label string, column int) float64 {
	return quantile.Median(t.rows[slices.IndexFunc(t.rows, func(r row) bool { return r.label == label })].values[column])
}

func (t *table) print(out io.Writer) {
	header := t.line(t.title, func(i int) string { return t.columns[i] }, func(int) string { return "ratio" })
	fmt.Fprintf(out, "%s\n|%s\n", header, strings.Repeat("---|", strings.Count(header, "|")-1))
	for _, r := range t.rows {
		fmt.Fprintln(out, t.line(r.label, r.value, r.ratio))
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

const noValue = "–"

func (r row) value(column int) string {
	if len(r.values[column]) == 0 {
		return noValue
	}
	return formatNumber(quantile.Median(r.values[column]))
}

// ratio returns the quotient of the printed values, and the lowest and highest ratio of a round.
func (r row) ratio(column int) string {
	if len(r.values[column]) != len(r.values[0]) || len(r.values[0]) == 0 || slices.Contains(r.values[0], 0) {
		return noValue
	}
	var ratios []float64
	for round, value := range r.values[column] {
		ratios = append(ratios, value/r.values[0][round])
	}
	if len(ratios) == 1 {
		return formatNumber(ratios[0])
	}
	quotient := quantile.Median(r.values[column]) / quantile.Median(r.values[0])
	return fmt.Sprintf("%s (%s–%s)", formatNumber(quotient), formatNumber(slices.Min(ratios)), formatNumber(slices.Max(ratios)))
}

// formatNumber keeps two or three significant digits of a small number, and separates the thousands of a large one.
func formatNumber(x float64) string {
	decimals := 0
	for _, limit := range []float64{100, 10, 0.1, 0.01} {
		if x < limit && x != 0 {
			decimals++
		}
	}
	if decimals == 0 {
		return formatCount(int(math.Round(x)))
	}
	return strconv.FormatFloat(x, 'f', decimals, 64)
}

func formatCount(n int) string {
	text := strconv.Itoa(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
