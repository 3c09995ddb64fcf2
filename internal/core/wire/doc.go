// Package wire implements the byte formats of the protocol: messages, compound
// messages, checksums, compression, encryption, labels and the framing of
// streams. It keeps no state about members, reads no clock and has no
// configuration. All limits on received data are checked during decoding.
package wire
