// Package text reads what people type and save, and prepares text from the
// network for their terminals.
package text
