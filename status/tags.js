"use strict";
// This file finds the tags of members, and selects members by them.

// parseExact is JSON.parse, but numbers that it would change remain text: large
// IDs, and versions such as 1.10.
const parseExact = json => JSON.parse(json.replace(/"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g, s => s[0] === '"' || String(+s) === s ? s : `"${s}"`));

// jsonPairs returns the keys and values of an object. Nested objects get keys such
// as "place.zone".
const jsonPairs = (object, prefix = "") => Object.entries(object).flatMap(([k, v]) =>
  v && typeof v === "object" && !Array.isArray(v) ? jsonPairs(v, prefix + k + ".") : [[prefix + k, typeof v === "string" ? v : JSON.stringify(v)]]);

// A pair has the form key=value, key:value or key="two words". Without quotes, the
// value ends at white space, or at a comma, semicolon or ampersand before the next
// key. A key that begins with a digit needs "=": 10.0.0.1:80 is no pair.
const quoted = String.raw`"(?:[^"\\]|\\.)*"`, keyName = String.raw`(?:[\p{L}_]|\p{N}(?=[\p{L}\p{N}_./-]* *=))[\p{L}\p{N}_./-]*`, equals = String.raw`(?: += +|=|:(?!/) *)`;
const pairPattern = new RegExp(String.raw`(?<=^|[\s,;&])(${keyName}|${quoted})${equals}(${quoted}|'[^']*'|\S*?)(?=[,;&]*(?:\s|$)|[,;&]+${keyName}${equals})`, "gu");
const quote = s => /^[\p{L}_][\p{L}\p{N}_./-]*$|^[\d.]+$/u.test(s) ? s : JSON.stringify(s);
const pairText = (k, v) => quote(k) + "=" + quote(v);
function unquote(s) {
  try { return /^'.*'$/.test(s) ? s.slice(1, -1) : s[0] === '"' ? JSON.parse(s) : s; } catch { return s.slice(1, -1); }
}
const textPairs = text => [...text.matchAll(pairPattern)].map(m => [unquote(m[1]), unquote(m[2])]);

// metaText returns the metadata of a member without escapes, unless it is binary.
function metaText(m) {
  if (!m.rawMeta) return m.meta;
  const text = new TextDecoder().decode(Uint8Array.from(atob(m.rawMeta), c => c.charCodeAt(0)));
  return /[\0-\x08\x0e-\x1f\x7f-\x9f\ufffd]/.test(text) ? m.meta : text.trim();
}

// metaPairs returns the pairs in metadata, which may be a JSON object.
const pairCache = new Map();
function metaPairs(text) {
  if (pairCache.size > 20000) pairCache.clear();
  if (!pairCache.has(text)) {
    let pairs = [];
    try { pairs = /^\s*\{/.test(text) ? jsonPairs(parseExact(text.trim())) : /^\s*["[]/.test(text) ? [] : textPairs(text); } catch { /* no JSON */ }
    pairCache.set(text, pairs);
  }
  return pairCache.get(text);
}

// addTags gives a member the fields text, its metadata, and pairs, a Map of its
// zone, the pairs in its metadata and its tags.
function addTags(m) {
  m.text = metaText(m);
  m.pairs = new Map([...m.zone ? [["zone", m.zone]] : [], ...metaPairs(m.text), ...Object.entries(m.tags || {})]);
}

// matcher returns the test for the text of a filter. A member must match all its
// parts: role=web is exactly this tag, role= any role, !role none, and a word is a
// part of its name, address, state, status, zone, tags or metadata. A word that is a
// member's whole name or IP address selects only by that, so node1 is not node10.
// Case matters only if a member has a tag exactly as it was typed.
function matcher(filter, members) {
  const tests = [], lower = s => s.toLowerCase();
  const has = k => members.some(m => m.pairs.has(k)) ? m => m.pairs.has(k) : m => [...m.pairs.keys()].map(lower).includes(lower(k));
  const words = filter.replace(pairPattern, (whole, key, value) => {
    const [k, v] = [unquote(key), unquote(value)], exact = m => m.pairs.get(k) === v;
    const values = m => [...m.pairs].filter(p => lower(p[0]) === lower(k)).map(p => lower(p[1]));
    if (!whole.includes("=") && !members.some(m => values(m).length)) return whole; // such as an IPv6 address
    tests.push(!value ? has(k) : members.some(exact) ? exact : m => values(m).includes(lower(v)));
    return " ";
  }).replace(new RegExp(String.raw`(?<=^|\s)!(${quoted}|\S+)`, "g"), (_, key) => {
    const hasKey = has(unquote(key));
    tests.push(m => !hasKey(m));
    return " ";
  }).split(/[\s,;&]+/).filter(Boolean).map(lower);
  const described = m => lower([m.name, m.addr, m.state, m.status, m.zone, m.text, ...[...metaPairs(m.text), ...Object.entries(m.tags || {})].map(p => p.join("="))].join(" "));
  for (const word of words) {
    const named = m => lower(m.name) === word || m.addr?.replace(/^\[|\]?:\d+$/g, "") === word;
    tests.push(members.some(named) ? named : m => described(m).includes(word));
  }
  return m => tests.every(test => test(m));
}

// common describes the tags that several failed members share, unless all living
// members have them, too.
function common(failed, members) {
  if (failed.length < 2) return "";
  const alive = members.filter(m => m.state === "alive"), only = [], also = [];
  for (const [k, v] of failed[0].pairs) {
    const has = m => m.pairs.get(k) === v, living = alive.filter(has).length;
    if (failed.every(has) && living < alive.length) (living ? also : only).push(pairText(k, v));
  }
  return (only.length ? ` All members with ${list(only)} are affected.` : "") + (also.length ? ` They share ${list(also)}.` : "");
}
