// Package text reads what people type and save, and prepares text from the
// network and from errors for them to read.
package text
