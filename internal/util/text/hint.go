package text

// maxHint is the number of characters that tell keys apart in a listing.
const maxHint = 8

// Hint returns the beginning of a key for a log or an error: at most a third of
// its characters. The whole key can be a secret, such as a session's token.
func Hint(key string) string {
	characters := []rune(key)
	return string(characters[:min(len(characters)/3, maxHint)]) + "..."
}
