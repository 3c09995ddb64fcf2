package wire

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

// describePacket returns the result of Opener.Open as text: the messages, the
// number of dropped ones and the error. Equal messages in a row are counted,
// for example `ping x3`.
func describePacket(opened Opened, err error) string {
	var results []string
	count := 0
	for i, m := range opened.Messages {
		text := m.Type.String()
		if x := newMessage(m.Type); m.Type == TypeUser {
			text += fmt.Sprintf(" %q", m.Body)
		} else if _, err := x.DecodeNext(m.Body); err != nil {
			text += " (" + describeError(err) + ")"
		}
		count++
		if i+1 < len(opened.Messages) && bytes.Equal(opened.Messages[i+1].Body, m.Body) {
			continue
		}
		if count > 1 {
			text += fmt.Sprintf(" x%d", count)
		}
		results, count = append(results, text), 0
	}
	if opened.Dropped > 0 {
		results = append(results, fmt.Sprintf("%d dropped", opened.Dropped))
	}
	if err != nil {
		results = append(results, describeError(err))
	}
	return strings.Join(results, ", ")
}

// describeError returns the layer and reason of an error, without its cause.
func describeError(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Layer.String() + ": " + e.Reason
	}
	return err.Error()
}

// describeStream reads the first message of a stream and returns the result as
// text: the type of the message, the error, or both. "(answered)" means that
// the sender gets an error reply.
func describeStream(t testing.TB, v *vector, r io.Reader) string {
	s := NewStreamReader(r, nil)
	typ, _, err := v.next(t, s)
	if err == nil {
		text := typ.String()
		if _, err = readMessage(s, typ); err == nil {
			return text
		}
		return text + ", " + describeError(err)
	}
	var e *Error
	if errors.As(err, &e) && e.NeedsReply() {
		return describeError(err) + " (answered)"
	}
	return describeError(err)
}

// sameResults are the results for crafted vectors (see vector) that this
// package and hashicorp/memberlist treat the same way. Some messages are valid
// in this package and refused only by the root package, such as a ping for
// another node, an unexpected ack or a member with invalid versions.
var sameResults = map[string]string{
	"crc_compress/compress_received_while_off": `user "hello hello hello"`,

	"encryption/fixed_nonce_v1_aes128":         `user "hello"`,
	"encryption/fixed_nonce_v0_aes128":         `user "hello"`,
	"encryption/fixed_nonce_v1_aes192":         `user "hello"`,
	"encryption/fixed_nonce_v0_aes192":         `user "hello"`,
	"encryption/fixed_nonce_v1_aes256":         `user "hello"`,
	"encryption/fixed_nonce_v0_aes256":         `user "hello"`,
	"encryption/fixed_nonce_v1_label":          `user "hello"`,
	"encryption/label_ok_aad_missing":          `seal: no installed key decrypts the message`,
	"encryption/aad_without_label_header":      `label: label does not match`,
	"encryption/second_key":                    `user "hello"`,
	"encryption/unknown_key":                   `seal: no installed key decrypts the message`,
	"encryption/version_2":                     `seal: unknown encryption version`,
	"encryption/version_1_padded_body":         `user "hello\n\n\n\n\n\n\n\n\n\n"`,
	"encryption/v0_padding_bytes_differ":       `user "helloZZZZZZ"`,
	"encryption/v0_padding_zero":               `user "helloZZZZZZZZZ\x00"`,
	"encryption/v0_padding_larger_than_block":  `user "helloZZZZZZ"`,
	"encryption/v0_padding_not_block_multiple": `user "helloZZZZZZZZZZ"`,
	"encryption/too_short_v1_28":               `seal: too short for an encrypted message`,
	"encryption/too_short_v0_44":               `seal: too short for an encrypted message`,
	"encryption/tag_flipped":                   `seal: no installed key decrypts the message`,
	"encryption/verify_incoming_off_plaintext": `user "hello"`,
	"encryption/verify_incoming_off_encrypted": `user "hello"`,
	"encryption/verify_incoming_off_wrong_key": `indirect ping (message: malformed)`,

	"label/packet_ok":                           `user "hello"`,
	"label/packet_wrong":                        `label: label does not match`,
	"label/packet_missing":                      `label: label does not match`,
	"label/packet_unexpected":                   `label: label does not match`,
	"label/packet_double":                       `1 dropped, message: type not allowed in packets`,
	"label/packet_only_type":                    `label: truncated header`,
	"label/packet_size_0":                       `label: header with an empty label`,
	"label/packet_size_too_large":               `label: truncated header`,
	"label/packet_size_exact_no_body":           `1 dropped, message: empty`,
	"label/packet_skip_no_header":               `user "hello"`,
	"label/packet_skip_encrypted_aad_own_label": `user "hello"`,
	"label/packet_skip_encrypted_aad_empty":     `seal: no installed key decrypts the message`,
	"label/stream_ok":                           `user`,
	"label/stream_wrong":                        `label: label does not match`,
	"label/stream_missing":                      `label: label does not match`,
	"label/stream_unexpected":                   `label: label does not match`,
	"label/stream_size_0":                       `label: header with an empty label`,
	"label/stream_truncated_half_closed":        `stream: unexpected end`,
	"label/stream_truncated_left_open":          `stream: unexpected end`,
	"label/stream_type_only_half_closed":        `stream: unexpected end`,
	"label/stream_empty_half_closed":            `label: label does not match`,
	"label/stream_empty_half_closed_no_label":   `EOF`,
	"label/stream_skip_no_header":               `user`,
	"label/stream_skip_ping_reply":              `ping`,

	"malformed_packet/empty":                                     `1 dropped, message: empty`,
	"malformed_packet/type_6":                                    `1 dropped, message: type not allowed in packets`,
	"malformed_packet/type_10":                                   `1 dropped, message: type not allowed in packets`,
	"malformed_packet/type_13":                                   `1 dropped, message: type not allowed in packets`,
	"malformed_packet/type_14":                                   `1 dropped, message: type not allowed in packets`,
	"malformed_packet/type_100":                                  `1 dropped, message: type not allowed in packets`,
	"malformed_packet/type_243":                                  `1 dropped, message: type not allowed in packets`,
	"malformed_packet/type_255":                                  `1 dropped, message: type not allowed in packets`,
	"malformed_packet/type_12_alone":                             `1 dropped, message: type not allowed in packets`,
	"malformed_packet/type_12_4_bytes":                           `1 dropped, message: type not allowed in packets`,
	"malformed_packet/crc_ok":                                    `user "hello"`,
	"malformed_packet/crc_bad":                                   `checksum: wrong checksum`,
	"malformed_packet/crc_of_nothing":                            `1 dropped, message: empty`,
	"malformed_packet/crc_little_endian":                         `checksum: wrong checksum`,
	"malformed_packet/crc_in_crc":                                `1 dropped, message: type not allowed in packets`,
	"malformed_packet/crc_in_compound":                           `1 dropped, message: type not allowed in packets`,
	"malformed_packet/crc_in_compress":                           `1 dropped, message: type not allowed in packets`,
	"malformed_packet/label_in_compound":                         `1 dropped, message: type not allowed in packets`,
	"malformed_packet/encrypted_packet_to_plain_node":            `indirect ping (message: malformed)`,
	"malformed_packet/encrypted_v0_packet_to_plain_node":         `ping (message: malformed)`,
	"malformed_packet/plaintext_to_encrypted_node":               `seal: unknown encryption version`,
	"malformed_packet/plaintext_ping_to_encrypted_node":          `seal: too short for an encrypted message`,
	"malformed_packet/encrypted_empty_plaintext":                 `1 dropped, message: empty`,
	"malformed_packet/encrypted_v0_full_padding_empty_plaintext": `1 dropped, message: empty`,
	"malformed_packet/encrypted_empty_packet":                    `seal: too short for an encrypted message`,
	"malformed_packet/encrypted_in_encrypted":                    `indirect ping (message: malformed)`,
	"malformed_packet/compound_type_only":                        `1 dropped, compound: truncated header`,
	"malformed_packet/compound_0_parts":                          `1 dropped, compound: contains no messages`,
	"malformed_packet/compound_0_parts_trailing":                 `1 dropped, compound: contains no messages`,
	"malformed_packet/compound_lengths_missing":                  `1 dropped, compound: truncated header`,
	"malformed_packet/compound_lengths_truncated":                `1 dropped, compound: truncated header`,
	"malformed_packet/compound_second_part_truncated":            `user "hello", 1 dropped, compound: truncated messages`,
	"malformed_packet/compound_first_part_truncated":             `3 dropped, compound: truncated messages`,
	"malformed_packet/compound_trailing_bytes":                   `user "hello"`,
	"malformed_packet/compound_empty_part":                       `user "hello" x2, 1 dropped, message: empty`,
	"malformed_packet/compound_255_empty_parts":                  `255 dropped, message: empty`,
	"malformed_packet/compound_bad_part_between_good":            `user "hello", alive (message: malformed), user "hello"`,
	"malformed_packet/compound_in_compound_2":                    `user "hello"`,
	"malformed_packet/compound_in_compound_3":                    `user "hello"`,
	"malformed_packet/compound_branching":                        `user "hello" x64`,
	"malformed_packet/compress_type_only":                        `1 dropped, compression: malformed`,
	"malformed_packet/compress_garbage":                          `1 dropped, compression: malformed`,
	"malformed_packet/compress_not_a_map":                        `1 dropped, compression: malformed`,
	"malformed_packet/compress_empty_map":                        `1 dropped, compression: truncated LZW data`,
	"malformed_packet/compress_bad_lzw":                          `1 dropped, compression: invalid LZW data`,
	"malformed_packet/compress_lzw_truncated":                    `1 dropped, compression: truncated LZW data`,
	"malformed_packet/compress_lzw_trailing":                     `user "hello"`,
	"malformed_packet/compress_unknown_algo_1":                   `1 dropped, compression: invalid snappy data`,
	"malformed_packet/compress_unknown_algo_255":                 `1 dropped, compression: unknown algorithm`,
	"malformed_packet/compress_inflates_to_nothing":              `1 dropped, message: empty`,
	"malformed_packet/compress_in_compress_2":                    `user "hello"`,
	"malformed_packet/compress_in_compress_3":                    `user "hello"`,
	"malformed_packet/compress_in_compound_in_compress":          `user "hello" x2`,
	"malformed_packet/trailing_after_compress_map":               `user "hello"`,
	"malformed_packet/type_0_no_body":                            `ping (message: truncated)`,
	"malformed_packet/type_0_body_c1":                            `ping (message: malformed)`,
	"malformed_packet/type_0_body_empty_map":                     `ping`,
	"malformed_packet/type_1_no_body":                            `indirect ping (message: truncated)`,
	"malformed_packet/type_1_body_c1":                            `indirect ping (message: malformed)`,
	"malformed_packet/type_1_body_empty_map":                     `indirect ping`,
	"malformed_packet/type_2_no_body":                            `ack (message: truncated)`,
	"malformed_packet/type_2_body_c1":                            `ack (message: malformed)`,
	"malformed_packet/type_2_body_empty_map":                     `ack`,
	"malformed_packet/type_3_no_body":                            `suspect (message: truncated)`,
	"malformed_packet/type_3_body_c1":                            `suspect (message: malformed)`,
	"malformed_packet/type_3_body_empty_map":                     `suspect`,
	"malformed_packet/type_4_no_body":                            `alive (message: truncated)`,
	"malformed_packet/type_4_body_c1":                            `alive (message: malformed)`,
	"malformed_packet/type_4_body_empty_map":                     `alive`,
	"malformed_packet/type_5_no_body":                            `dead (message: truncated)`,
	"malformed_packet/type_5_body_c1":                            `dead (message: malformed)`,
	"malformed_packet/type_5_body_empty_map":                     `dead`,
	"malformed_packet/type_11_no_body":                           `nack (message: truncated)`,
	"malformed_packet/type_11_body_c1":                           `nack (message: malformed)`,
	"malformed_packet/type_11_body_empty_map":                    `nack`,

	"malformed_stream/empty_half_closed":                         `EOF`,
	"malformed_stream/empty_left_open":                           `EOF`,
	"malformed_stream/type_1":                                    `stream: type not allowed on streams`,
	"malformed_stream/type_2":                                    `ack`,
	"malformed_stream/type_3":                                    `stream: type not allowed on streams`,
	"malformed_stream/type_4":                                    `stream: type not allowed on streams`,
	"malformed_stream/type_5":                                    `stream: type not allowed on streams`,
	"malformed_stream/type_7":                                    `stream: type not allowed on streams`,
	"malformed_stream/type_11":                                   `stream: type not allowed on streams`,
	"malformed_stream/type_12":                                   `stream: type not allowed on streams`,
	"malformed_stream/type_13":                                   `error`,
	"malformed_stream/type_14":                                   `stream: type not allowed on streams`,
	"malformed_stream/type_255":                                  `stream: type not allowed on streams`,
	"malformed_stream/ping_other_node":                           `ping`,
	"malformed_stream/ping_truncated":                            `ping, stream: unexpected end`,
	"malformed_stream/ping_truncated_open":                       `ping, stream: unexpected end`,
	"malformed_stream/ping_twice":                                `ping`,
	"malformed_stream/pushpull_nodes_minus_1":                    `push/pull, stream: invalid number of members`,
	"malformed_stream/pushpull_nodes_min_int64":                  `push/pull, stream: invalid number of members`,
	"malformed_stream/pushpull_nodes_1048577":                    `push/pull, stream: invalid number of members`,
	"malformed_stream/pushpull_nodes_max_int64":                  `push/pull, stream: invalid number of members`,
	"malformed_stream/pushpull_nodes_uint64_max":                 `push/pull, stream: invalid number of members`,
	"malformed_stream/pushpull_nodes_2_one_row":                  `push/pull, stream: unexpected end`,
	"malformed_stream/pushpull_nodes_2_one_row_open":             `push/pull, stream: unexpected end`,
	"malformed_stream/pushpull_row_garbage":                      `push/pull, message: malformed`,
	"malformed_stream/pushpull_userstate_minus_1":                `push/pull, stream: invalid length of user state`,
	"malformed_stream/pushpull_userstate_20971521":               `push/pull, stream: invalid length of user state`,
	"malformed_stream/pushpull_userstate_max_int64":              `push/pull, stream: invalid length of user state`,
	"malformed_stream/pushpull_userstate_short":                  `push/pull, stream: unexpected end`,
	"malformed_stream/pushpull_userstate_nothing":                `push/pull, stream: unexpected end`,
	"malformed_stream/pushpull_header_garbage":                   `push/pull, message: malformed`,
	"malformed_stream/pushpull_type_only":                        `push/pull, stream: unexpected end`,
	"malformed_stream/user_len_minus_1":                          `user, stream: invalid length of user message`,
	"malformed_stream/user_len_20971521":                         `user, stream: invalid length of user message`,
	"malformed_stream/user_len_max_int64":                        `user, stream: invalid length of user message`,
	"malformed_stream/user_len_short":                            `user, stream: unexpected end`,
	"malformed_stream/user_len_nothing":                          `user, stream: unexpected end`,
	"malformed_stream/user_header_missing":                       `user`,
	"malformed_stream/compress_type_only":                        `stream: unexpected end`,
	"malformed_stream/compress_garbage":                          `compression: malformed (answered)`,
	"malformed_stream/compress_truncated_in_buf":                 `stream: unexpected end`,
	"malformed_stream/compress_truncated_in_buf_open":            `stream: unexpected end`,
	"malformed_stream/compress_bad_lzw":                          `compression: invalid LZW data (answered)`,
	"malformed_stream/compress_lzw_truncated":                    `compression: truncated LZW data (answered)`,
	"malformed_stream/compress_unknown_algo":                     `compression: unknown algorithm (answered)`,
	"malformed_stream/compress_inflates_to_nothing":              `compression: empty after decompression (answered)`,
	"malformed_stream/compress_inflates_to_type_only":            `ping, stream: unexpected end`,
	"malformed_stream/compress_in_compress":                      `stream: type not allowed on streams`,
	"malformed_stream/compound_in_compress":                      `stream: type not allowed on streams`,
	"malformed_stream/encrypt_in_compress":                       `stream: type not allowed on streams`,
	"malformed_stream/crc_on_stream":                             `stream: type not allowed on streams`,
	"malformed_stream/crc_in_compress":                           `stream: type not allowed on streams`,
	"malformed_stream/encrypted_to_plain_node":                   `policy: encrypted message but no keys configured (answered)`,
	"malformed_stream/plaintext_to_encrypted_node":               `policy: plaintext message but encryption is required (answered)`,
	"malformed_stream/encrypted_ok":                              `ping`,
	"malformed_stream/encrypted_type_only":                       `stream: unexpected end`,
	"malformed_stream/encrypted_length_truncated":                `stream: unexpected end`,
	"malformed_stream/encrypted_length_0":                        `seal: too short for an encrypted message (answered)`,
	"malformed_stream/encrypted_length_28":                       `seal: too short for an encrypted message (answered)`,
	"malformed_stream/encrypted_length_20971521":                 `seal: encrypted message too large (answered)`,
	"malformed_stream/encrypted_length_ffffffff":                 `seal: encrypted message too large (answered)`,
	"malformed_stream/encrypted_length_20971520_no_data":         `stream: unexpected end`,
	"malformed_stream/encrypted_length_longer_than_data":         `stream: unexpected end`,
	"malformed_stream/encrypted_length_longer_than_data_open":    `stream: unexpected end`,
	"malformed_stream/encrypted_length_shorter_than_data":        `seal: no installed key decrypts the message (answered)`,
	"malformed_stream/encrypted_trailing":                        `ping`,
	"malformed_stream/encrypted_aad_without_length":              `seal: no installed key decrypts the message (answered)`,
	"malformed_stream/encrypted_version_2":                       `seal: unknown encryption version (answered)`,
	"malformed_stream/encrypted_wrong_key":                       `seal: no installed key decrypts the message (answered)`,
	"malformed_stream/encrypted_wrong_aad_label":                 `seal: no installed key decrypts the message (answered)`,
	"malformed_stream/encrypted_twice":                           `stream: type not allowed on streams`,
	"malformed_stream/encrypted_split_in_two_frames":             `push/pull, stream: unexpected end`,
	"malformed_stream/encrypted_v0_ok":                           `ping`,
	"malformed_stream/verify_incoming_off_plaintext":             `ping`,
	"malformed_stream/verify_incoming_off_wrong_key":             `seal: no installed key decrypts the message (answered)`,
	"malformed_stream/join_answer_good":                          `push/pull`,
	"malformed_stream/join_answer_good_join_false":               `push/pull`,
	"malformed_stream/join_answer_empty":                         `EOF`,
	"malformed_stream/join_answer_silence":                       `EOF`,
	"malformed_stream/join_answer_err":                           `error`,
	"malformed_stream/join_answer_err_garbage":                   `error, message: malformed`,
	"malformed_stream/join_answer_wrong_type":                    `ack`,
	"malformed_stream/join_answer_label_header":                  `stream: type not allowed on streams`,
	"malformed_stream/join_answer_zero_nodes":                    `push/pull`,
	"malformed_stream/join_answer_truncated_user_state":          `push/pull, stream: unexpected end`,
	"malformed_stream/join_answer_version_incompatible":          `push/pull`,
	"malformed_stream/join_answer_plaintext_to_encrypted_dialer": `policy: plaintext message but encryption is required (answered)`,
	"malformed_stream/join_answer_encrypted_to_plain_dialer":     `policy: encrypted message but no keys configured (answered)`,
}

// betterResults are the results for crafted vectors that are deliberately
// treated differently from hashicorp/memberlist.
var betterResults = map[string]string{
	// With SkipLabel, any label is removed; hashicorp/memberlist refuses
	// some of these packets.
	"label/packet_skip_same_header":         `user "hello"`,
	"label/packet_skip_other_header":        `user "hello"`,
	"label/packet_skip_no_own_label_header": `user "hello"`,
	"label/stream_skip_same_header":         `user`,
	// At most four nested compound or compressed messages;
	// hashicorp/memberlist has no limit.
	"malformed_packet/compound_in_compound_10":  `compound: nested too deep`,
	"malformed_packet/compound_in_compound_300": `compound: nested too deep`,
	"malformed_packet/compress_in_compress_10":  `compound: nested too deep`,

	// Vectors that crash or overload hashicorp/memberlist.
	"crashes/stream_empty_plaintext_v1":       `seal: empty plaintext (answered)`,
	"crashes/stream_empty_plaintext_v0":       `seal: empty plaintext (answered)`,
	"crashes/stream_empty_plaintext_label":    `seal: empty plaintext (answered)`,
	"crashes/packet_v0_padding_16":            `1 dropped, message: empty`,
	"crashes/packet_v0_padding_17":            `seal: padding longer than the message`,
	"crashes/packet_v0_padding_255":           `seal: padding longer than the message`,
	"crashes/stream_v0_padding_17":            `seal: padding longer than the message (answered)`,
	"crashes/join_answer_empty_plaintext":     `seal: empty plaintext (answered)`,
	"crashes/pushpull_nodes_1048576":          `push/pull, stream: unexpected end`,
	"crashes/pushpull_nodes_1048576_x20":      `push/pull, stream: unexpected end`,
	"crashes/pushpull_nodes_1048576_repeated": `push/pull, stream: unexpected end`,
	"crashes/pushpull_userstate_20971520":     `push/pull, stream: unexpected end`,
	"crashes/user_len_20971520":               `user, stream: unexpected end`,
	"crashes/user_len_20971520_x100":          `user, stream: unexpected end`,
	"crashes/compress_stream_buf_32mib":       `stream: unexpected end`,
	"crashes/amplify_compound_255_pings":      `ping x255`,
	"crashes/amplify_compress_65025_pings":    `compression: decompressed size over the limit`,
	"crashes/amplify_log_65025_lines":         `compression: decompressed size over the limit`,
	"crashes/poison_alive_empty_map_recovery": `alive`,
	"crashes/poison_none":                     `user ""`,
	"crashes/poison_alive_empty_map":          `alive`,
	"crashes/poison_alive_no_vsn":             `alive`,
	"crashes/poison_alive_vsn_5":              `alive`,
	"crashes/poison_alive_future_versions":    `alive`,
	"crashes/poison_alive_delegate_versions":  `alive`,
	"crashes/poison_alive_incarnation_0":      `alive`,
	"crashes/pushpull_slots_127_idle":         `push/pull, stream: unexpected end`,
}

// errTimeout simulates a read timeout on a stream that stays open.
var errTimeout = errors.New("i/o timeout")

// TestCraftedVectors reads packets and streams that were made to be invalid or
// unusual, and compares the results with sameResults and betterResults.
func TestCraftedVectors(t *testing.T) {
	checked := 0
	for _, file := range frameFiles {
		for _, v := range loadVectors(t, file) {
			b, complete := v.Bytes()
			if v.Source != "crafted" || !complete || file == "legacy" {
				continue
			}
			name := file + "/" + v.Name
			want, same := sameResults[name]
			if !same {
				var ok bool
				if want, ok = betterResults[name]; !ok {
					t.Errorf("%s: no expected result", name)
				}
			}
			checked++
			t.Run(name, func(t *testing.T) {
				skipTooWide(t, name)
				if v.Kind == "packet" {
					wantPacketResult(t, &v, b, want)
					return
				}
				wantStreamResult(t, &v, b, want)
			})
		}
	}
	if checked != len(sameResults)+len(betterResults) {
		t.Errorf("%d vectors were checked, want %d", checked, len(sameResults)+len(betterResults))
	}
}

func wantPacketResult(t *testing.T, v *vector, packet []byte, want string) {
	t.Helper()
	o, before := v.opener(), bytes.Clone(packet)
	for range 2 { // the second time, Open reuses its buffers
		if got := describePacket(o.Open(packet, v.keys(t))); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if !bytes.Equal(packet, before) {
		t.Error("Open modified the packet")
	}
}

// wantStreamResult reads a stream three times: at once, byte by byte, and with
// a timeout instead of the end of the stream.
func wantStreamResult(t *testing.T, v *vector, stream []byte, want string) {
	t.Helper()
	if got := describeStream(t, v, bytes.NewReader(stream)); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got := describeStream(t, v, iotest.OneByteReader(bytes.NewReader(stream))); got != want {
		t.Errorf("byte by byte: %s, want %s", got, want)
	}
	leftOpen := io.MultiReader(bytes.NewReader(stream), iotest.ErrReader(errTimeout))
	switch {
	case len(stream) == 0:
		want = "stream: read failed"
	case strings.HasSuffix(v.Name, "compress_inflates_to_type_only"), strings.HasSuffix(v.Name, "encrypted_split_in_two_frames"):
		// The encrypted or compressed message is complete, but its
		// content is truncated. The timeout therefore changes nothing.
	default: // the timeout replaces the end of the stream
		want = strings.Replace(want, "stream: unexpected end", "stream: read failed", 1)
	}
	if got := describeStream(t, v, leftOpen); got != want {
		t.Errorf("stream left open: %s, want %s", got, want)
	}
}

// The releases of hashicorp/memberlist encode messages in different msgpack
// formats. All these formats must be accepted.
func TestStreamsOfOlderReleases(t *testing.T) {
	for _, v := range loadVectors(t, "legacy") {
		if v.Kind != "stream" || v.Source != "crafted" {
			continue
		}
		b, _ := v.Bytes()
		want := TypePing.String()
		if strings.HasSuffix(v.Name, "_header") {
			want = TypePushPull.String()
		}
		wantStreamResult(t, &v, b, want)
	}
}
