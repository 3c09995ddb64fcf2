package main

import "errors"

// A headline is a row of the summary. It repeats two cells that have the same unit.
type headline struct {
	name            string
	ours, reference source
	higherIsBetter  bool
}

var headlines = []headline{
	headlineFromRow("Median time until all members have a write", latencyTitle, "5 members", viaOutbox.name),
	{name: "Median latency under load", ours: underLoad(viaOutbox.name), reference: underLoad(viaReference.tunedName())},
	{name: "Peak writes per second", ours: outboxPeak, reference: referencePeak, higherIsBetter: true},
	headlineFromRow("Time until all members detect a crash", benchmarkTitle, "kill -9 of one in 10 processes: until all know", oursColumn),
	headlineFromRow("Packets per write and member", costTitle, "packets", viaOutbox.name),
	headlineFromRow("Bytes per write and member", costTitle, "bytes", viaOutbox.name),
	headlineFromRow("CPU time per write and member", costTitle, "CPU time", viaOutbox.name),
}

// underLoad returns the latency in a column, at 1,000 writes per second.
func underLoad(column string) source { return source{loadTitle, rateRow(1000), column} }

// headlineFromRow compares a cell with the reference's cell in the same row.
func headlineFromRow(name, title, row, column string) headline {
	return headline{name: name, ours: source{title, row, column}, reference: source{title, row, referenceColumn}}
}

// summarize copies the headlines into the page's summary.
func summarize(page *document) (failed error) {
	for _, h := range headlines {
		failed = errors.Join(failed, h.update(page))
	}
	return failed
}

// update writes the headline's row, with the better figure in bold.
func (h headline) update(page *document) error {
	oursText, ours, oursErr := h.ours.read(page)
	referenceText, reference, referenceErr := h.reference.read(page)
	if err := errors.Join(oursErr, referenceErr); err != nil {
		return err
	}
	switch {
	case ours == reference:
	case (ours > reference) == h.higherIsBetter:
		oursText = "**" + oursText + "**"
	default:
		referenceText = "**" + referenceText + "**"
	}
	page.set(figure{summaryTitle, h.name, oursColumn, oursText})
	page.set(figure{summaryTitle, h.name, referenceColumn, referenceText})
	return nil
}
