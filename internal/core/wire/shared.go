package wire

// SharedDataPrefix is the prefix of each user message that package cluster
// sends. Only the delegate of package cluster receives these messages. The
// prefix is long enough that no other message starts with it by chance.
const SharedDataPrefix = "\xff\xf2\xc5\x9d"
