package memberlist

//go:generate go run ./internal/core/diagnose/gen
//go:generate go generate -C dropin

// Code names the kind of a [Problem], or the cause in a [MemberStatus].
// Programs and alerts may rely on its text. Later versions add codes.
type Code = string

// Problems of this node and its network.
const (
	CodeNotMember     Code = "not_member"      // the node has left, was not admitted, or has shut down
	CodeNotReady      Code = "not_ready"       // the node is a member, but not ready: see [Memberlist.CheckReady]
	CodeCutOff        Code = "cut_off"         // the node receives nothing
	CodeNotHeard      Code = "not_heard"       // the node receives packets, but gets no answers
	CodeNotReached    Code = "not_reached"     // members answer, but do not reach the node's advertised address
	CodeUDPBlocked    Code = "udp_blocked"     // members answer only through others, or over TCP
	CodeNameConflict  Code = "name_conflict"   // two nodes have the same name
	CodeJoinFailed    Code = "join_failed"     // an address could not be joined
	CodeJoinRefused   Code = "join_refused"    // a seed runs, but the join was refused
	CodeStartedAlone  Code = "started_alone"   // the node has started a new cluster without an answer from a seed or their source
	CodeStateTooLarge Code = "state_too_large" // the result of Delegate.LocalState is too large for a push/pull

	CodePushPullTimeout Code = "push_pull_timeout" // push/pulls keep taking longer than Config.TCPTimeout
)

// Problems of the application's delegates and broadcasts.
const (
	CodeSendBacklog       Code = "send_backlog"        // a TransmitLimitedQueue keeps getting more broadcasts than gossip carries, or an Outbox drops messages
	CodeReceiveBacklog    Code = "receive_backlog"     // messages keep arriving faster than Delegate.NotifyMsg handles them
	CodeDelegateBlocked   Code = "delegate_blocked"    // a method of a delegate has not returned for a minute
	CodeBroadcastTooLarge Code = "broadcast_too_large" // a queued broadcast is too long to be sent
)

// Reasons why a message or a connection was refused.
const (
	CodeWrongKey           Code = "wrong_key"           // no encryption key of this node decrypts the message
	CodeSenderHasNoKey     Code = "sender_has_no_key"   // the sender does not encrypt, but must
	CodeNodeHasNoKey       Code = "node_has_no_key"     // the sender encrypts, but this node has no key
	CodeWrongLabel         Code = "wrong_label"         // the sender has another Config.Label
	CodeWrongVersion       Code = "wrong_version"       // not all members understand the sender's protocol version
	CodeWrongTransport     Code = "wrong_transport"     // the sender has another transport, or other TLS settings
	CodeCertificateExpired Code = "certificate_expired" // the other node's certificate has expired
	CodeCertificateInvalid Code = "certificate_invalid" // the other node's certificate is invalid for another reason
	CodeCertificateRefused Code = "certificate_refused" // the other node does not accept this node's certificate
	CodeBadMessage         Code = "bad_message"         // any other reason
)

// Problems of a node of package cluster.
const (
	CodeDiskFull       Code = "disk_full"       // there is no space to store shared data
	CodeDiskFailing    Code = "disk_failing"    // shared data cannot be stored for another reason
	CodeStoreFull      Code = "store_full"      // shared data has reached its limit in memory
	CodeTopicsFull     Code = "topics_full"     // messages of topics have reached their limit
	CodeInvalidName    Code = "invalid_name"    // a map or topic could not be opened
	CodeMapNotLoaded   Code = "map_not_loaded"  // a map cannot be loaded, because members that may have it are unreachable
	CodeUndecodable    Code = "undecodable"     // a value or message does not fit the type of its map or topic
	CodeQueriesDropped Code = "queries_dropped" // too many queries arrive, or their handlers hang
	CodeKeysNotStored  Code = "keys_not_stored" // changed encryption keys could not be stored
	CodeCheckFailing   Code = "check_failing"   // the health check of this node fails
	CodeShardStuck     Code = "shard_stuck"     // shards cannot start or move, return early, or crash their process
	CodeShardStale     Code = "shard_stale"     // shards have started without the latest changes of maps
	CodeShardsDiffer   Code = "shards_differ"   // members have opened shards with different counts or voters
	CodeNoQuorum       Code = "no_quorum"       // no majority allows this node to run shards
)

// Causes of the failure of a member. [CodeCutOff], [CodeNameConflict] and the
// reasons for a refusal can be causes, too.
const (
	CodeProcessEnded  Code = "process_ended"  // the member's host refuses connections
	CodeProcessPaused Code = "process_paused" // the member's host accepts connections, but the process does not answer
	CodeOverloaded    Code = "overloaded"     // the member's host accepts connections, and the process sends pings but does not answer
	CodeHostDown      Code = "host_down"      // nothing answers any more; a partition looks the same
	CodeOneWay        Code = "one_way"        // the member sends pings, but answers nothing
	CodeFirewall      Code = "firewall"       // the member sends pings, but connections to it are refused
	CodeWrongAddress  Code = "wrong_address"  // the member's pings do not come from its advertised address
	CodeUnreachable   Code = "unreachable"    // several of these causes fit
	CodeReturning     Code = "returning"      // the member answers again
)
