//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// panel has the CPU times from one table of the mode node or quorum.
type panel struct {
	title  string
	names  [2]string // of the servers
	groups []float64
	costs  [2][]float64 // µs, by server and number of groups
}

var costLabel = regexp.MustCompile(`^Commit, ([\d,]+) groups, changed, CPU \(µs\)$`)

// readPanels reads Markdown, so that one plot can combine the tables of several runs.
func readPanels(markdown string) (panels []panel) {
	number := func(text string) float64 {
		x, _ := strconv.ParseFloat(strings.ReplaceAll(text, ",", ""), 64) // an empty cell is 0
		return x
	}
	for block := range strings.SplitSeq(markdown, "\n\n") {
		var p panel
		for line := range strings.Lines(block) {
			cells := strings.Split(strings.TrimPrefix(line, "| "), " | ")
			if len(cells) < 4 {
				continue
			}
			if match := costLabel.FindStringSubmatch(cells[0]); match != nil {
				p.groups = append(p.groups, number(match[1]))
				p.costs = [2][]float64{append(p.costs[0], number(cells[1])), append(p.costs[1], number(cells[2]))}
			} else if p.title == "" {
				p.title, p.names = cells[0], [2]string{cells[1], cells[2]}
			}
		}
		if hasTitle := !strings.HasPrefix(block, "| |"); hasTitle && len(p.groups) > 1 {
			panels = append(panels, p)
		}
	}
	return panels
}

// Positions in a panel, in pixels.
const (
	panelWidth, panelHeight = 380, 290
	plotLeft, plotRight     = 64, 290
	plotTop, plotBottom     = 58, 238
)

// plotStyle has no background. Its colours have enough contrast with both white and black.
const plotStyle = `<style>
text { font: 12px system-ui, sans-serif; fill: #768390; text-anchor: middle }
.title { font-size: 14px; font-weight: 600; text-anchor: start }
.name { font-weight: 600; text-anchor: start }
.tick { text-anchor: end }
line { stroke: #768390; stroke-opacity: .25 }
polyline { stroke-width: 2.5; stroke-linejoin: round }
.server0 * { fill: #c76a15 } .server0 polyline { fill: none; stroke: #c76a15; stroke-dasharray: 6 4 }
.server1 * { fill: #2f81f7 } .server1 polyline { fill: none; stroke: #2f81f7 }
</style>
`

func writePlot(file, markdown string) error {
	panels := readPanels(markdown)
	if len(panels) == 0 {
		return errors.New("-plot needs a table of the mode node or quorum with at least two sizes")
	}
	var svg strings.Builder
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">`+"\n", len(panels)*panelWidth, panelHeight)
	svg.WriteString("<title>CPU time of a commit, by number of groups</title>\n" + plotStyle)
	for i, p := range panels {
		fmt.Fprintf(&svg, `<g transform="translate(%d)">`+"\n%s</g>\n", i*panelWidth, p.draw())
	}
	return os.WriteFile(file, []byte(svg.String()+"</svg>\n"), 0o644)
}

// draw puts the groups on a logarithmic axis, and the costs on a linear one that begins at 0.
func (p panel) draw() string {
	var svg strings.Builder
	put := func(format string, args ...any) { fmt.Fprintf(&svg, format+"\n", args...) }
	highest := max(slices.Max(p.costs[0]), slices.Max(p.costs[1]), 1)
	step := tickStep(highest)
	top, last := step*math.Ceil(highest/step), len(p.groups)-1
	x := func(i int) float64 {
		return plotLeft + (plotRight-plotLeft)*math.Log(p.groups[i]/p.groups[0])/math.Log(p.groups[last]/p.groups[0])
	}
	y := func(cost float64) float64 { return plotBottom - (plotBottom-plotTop)*cost/top }

	put(`<text class="title" x="8" y="22">%s: CPU time of a commit (µs)</text>`, p.title)
	for tick := 0.0; tick <= top; tick += step {
		put(`<line x1="%d" x2="%d" y1="%.0f" y2="%.0[3]f"/>`, plotLeft-20, plotRight+20, y(tick))
		put(`<text class="tick" x="%d" y="%.0f">%s</text>`, plotLeft-26, y(tick)+4, formatCount(int(tick)))
	}
	for i, groups := range p.groups {
		put(`<text x="%.0f" y="%d">%s</text>`, x(i), plotBottom+20, formatCount(int(groups)))
	}
	put(`<text x="%d" y="%d">active groups</text>`, (plotLeft+plotRight)/2, plotBottom+40)
	for server, costs := range p.costs {
		// The labels of the higher line are above it, and those of the lower line below.
		labelY := func(i int, distance float64) float64 {
			return y(costs[i]) + 4 - distance*float64(cmp.Or(cmp.Compare(costs[i], p.costs[1-server][i]), 1-2*server))
		}
		put(`<g class="server%d">`, server)
		var points []string
		for i, cost := range costs {
			points = append(points, fmt.Sprintf("%.0f,%.1f", x(i), y(cost)))
			put(`<circle cx="%.0f" cy="%.1f" r="3.5"/><text x="%.0[1]f" y="%.0[3]f">%.0f</text>`, x(i), y(cost), labelY(i, 14), cost)
		}
		put(`<polyline points="%s"/>`, strings.Join(points, " "))
		put(`<text class="name" x="%d" y="%.0f">%s</text></g>`, plotRight+24, labelY(last, 6), p.names[server])
	}
	return svg.String()
}

// tickStep returns a round number that divides an axis into at most five parts.
func tickStep(highest float64) float64 {
	for power := 1.0; ; power *= 10 {
		for _, factor := range []float64{1, 2, 5} {
			if 5*factor*power >= highest {
				return factor * power
			}
		}
	}
}
