package chart

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/internal/text/table"
)

// Point is a value at a time. If IsGap is set, the line is interrupted until the next value.
type Point struct {
	At, Value int64
	IsGap     bool
}

// Line is a series of points, the oldest first.
type Line struct {
	Name   string
	Points []Point
}

// Plot is a chart with lines. It has no paths if there are no values.
type Plot struct {
	Paths  []Path
	X, Y   []Tick
	Marks  []Mark
	Values []Bar // invisible bars, whose titles have the values
	// Summary says in words what the lines show.
	Summary string
	// HasLongLabels is true if the labels of Y do not fit beside the drawing area.
	HasLongLabels bool
}

// Path is a line in the syntax of SVG, for a view box of 100 by 100.
type Path struct {
	Name, Line string
	Area       string // the area below the line; may be empty
}

// Area returns a chart from zero upwards, with straight lines between the points. The values are records or seconds.
func Area(a Axis, line Line, inSeconds bool) Plot {
	_, high, ok := bounds([]Line{line})
	if !ok {
		return Plot{}
	}
	s, format := newScale(0, high, decimalStep), table.Digits
	p := Plot{X: a.Ticks(), Y: s.ticks(s.shortNumber)}
	if inSeconds {
		s, format = newScale(0, high, timeStep), Seconds
		p.Y = s.ticks(Seconds)
	}
	p.Summary = summarize(line, format)
	var stroke, area strings.Builder
	for _, run := range runs(line.Points) {
		var path strings.Builder
		for _, point := range run {
			fmt.Fprintf(&path, "L%.2f %.2f", a.X(point.At), s.y(point.Value))
		}
		first, last := run[0], run[len(run)-1]
		fmt.Fprintf(&stroke, "M%.2f %.2f%s", a.X(first.At), s.y(first.Value), &path)
		fmt.Fprintf(&area, "M%.2f 100%sL%.2f 100Z", a.X(first.At), &path, a.X(last.At))
		for i, point := range run {
			bar := a.Bar((run[max(i-1, 0)].At+point.At)/2, (point.At+run[min(i+1, len(run)-1)].At)/2)
			bar.Title = a.format(point.At) + ": " + format(point.Value)
			p.Values = append(p.Values, bar)
		}
	}
	p.Paths = []Path{{line.Name, stroke.String(), area.String()}}
	return p
}

// Steps returns a chart in which each value lasts until the next point.
func Steps(a Axis, lines []Line) Plot {
	low, high, ok := bounds(lines)
	if !ok {
		return Plot{}
	}
	s := newScale(low, high, decimalStep)
	p := Plot{X: a.Ticks(), Y: s.ticks(s.shortNumber)}
	p.HasLongLabels = slices.ContainsFunc(p.Y, func(t Tick) bool { return len(t.Label) > 7 })
	var summaries []string
	for _, line := range lines {
		var path strings.Builder
		isDrawing := false
		for _, point := range line.Points {
			if isDrawing {
				fmt.Fprintf(&path, "H%.2f", a.X(point.At))
			} else if !point.IsGap {
				fmt.Fprintf(&path, "M%.2f %.2f", a.X(point.At), s.y(point.Value))
			}
			if isDrawing = !point.IsGap; isDrawing {
				fmt.Fprintf(&path, "V%.2f", s.y(point.Value))
			}
		}
		p.Paths, summaries = append(p.Paths, Path{Name: line.Name, Line: path.String()}), append(summaries, summarize(line, table.Digits))
	}
	p.Summary = strings.Join(summaries, " ")
	return p
}

// runs returns the parts of a line between its gaps.
func runs(points []Point) (all [][]Point) {
	for len(points) > 0 {
		end := slices.IndexFunc(points, func(p Point) bool { return p.IsGap })
		if end < 0 {
			end = len(points)
		}
		if end > 0 {
			all = append(all, points[:end])
		}
		points = points[min(end+1, len(points)):]
	}
	return all
}

func bounds(lines []Line) (low, high int64, ok bool) {
	low, high = math.MaxInt64, math.MinInt64
	for _, line := range lines {
		for _, p := range line.Points {
			if !p.IsGap {
				low, high, ok = min(low, p.Value), max(high, p.Value), true
			}
		}
	}
	return low, high, ok
}

func summarize(line Line, format func(int64) string) string {
	values := slices.Concat(runs(line.Points)...)
	if len(values) == 0 {
		return line.Name + ": no values."
	}
	low, high, _ := bounds([]Line{line})
	return fmt.Sprintf("%s: first %s, last %s, lowest %s, highest %s.",
		line.Name, format(values[0].Value), format(values[len(values)-1].Value), format(low), format(high))
}

// scale is a vertical axis with round labels. It uses floats to avoid overflows, because clients can commit any int64 as an
// offset.
type scale struct {
	low, step float64
	steps     int
}

// newScale returns a scale with about three intervals between low and high. The parameter "round" is a function that rounds an
// interval up to the next round number.
func newScale(low, high int64, round func(float64) float64) scale {
	step := round(max((float64(high)-float64(low))/3, 1, math.Abs(float64(high))/1e12))
	first := math.Floor(float64(low)/step) * step
	return scale{first, step, max(int(math.Ceil((float64(high)-first)/step)), 1)}
}

func decimalStep(atLeast float64) float64 {
	for power := 1.0; ; power *= 10 {
		for _, factor := range []float64{1, 2, 5} {
			if factor*power >= atLeast {
				return factor * power
			}
		}
	}
}

func timeStep(atLeast float64) float64 {
	for _, step := range timeSteps {
		if step.Seconds() >= atLeast {
			return step.Seconds()
		}
	}
	return decimalStep(atLeast/day.Seconds()) * day.Seconds()
}

func (s scale) y(value int64) Percent {
	return Percent(100 - (float64(value)-s.low)/(s.step*float64(s.steps))*100)
}

func (s scale) ticks(format func(int64) string) (ticks []Tick) {
	for i := range s.steps + 1 {
		if value := s.low + float64(i)*s.step; math.Abs(value) < math.MaxInt64 {
			ticks = append(ticks, Tick{Percent(100 - 100*float64(i)/float64(s.steps)), format(int64(value))})
		}
	}
	return ticks
}

// shortNumber formats a label such as "1.5M". It keeps all digits if neighbouring labels would otherwise look the same.
func (s scale) shortNumber(n int64) string {
	for i, unit := range []float64{1e12, 1e9, 1e6, 1e3} {
		if s.low+s.step*float64(s.steps) >= 10_000 && float64(n) >= unit {
			if s.step < unit/100 {
				break
			}
			return strconv.FormatFloat(float64(n)/unit, 'f', -1, 64) + string("TGMk"[i])
		}
	}
	return table.Digits(n)
}
