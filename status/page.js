// This file shows the data of the node, and updates it every second.

const $ = id => document.getElementById(id);
const el = (tag, cls, ...children) => { const e = document.createElement(tag); if (cls) e.className = cls; e.append(...children); return e; };
const button = (text, onclick) => Object.assign(el("button", "link", text), {onclick});
const collate = new Intl.Collator(undefined, {numeric: true}).compare;
const order = {dead: 0, suspect: 1, unhealthy: 2, draining: 3, starting: 4, left: 5, alive: 6, visiting: 7};
const manyMembers = 8; // from this number on, members are also shown as squares
const batch = 100; // rows are added when the table is scrolled
const recentFailure = 3600e3; // ms for which a failure is in the headline, as for the alert: see metrics.go
let data = null, sort = {key: "state", up: true}, limit = batch, matching = 0;

// An element changes only if its text does. Otherwise the user could not select
// text, because the page is updated every second.
const set = (e, property, value) => { if (e[property] !== value) e[property] = value; };
const text = (e, t) => set(e, "textContent", String(t ?? ""));

// arrange makes nodes the children of parent, and moves as few as possible.
function arrange(parent, nodes) {
  const wanted = new Set(nodes), focused = document.activeElement;
  for (const child of [...parent.children]) if (!wanted.has(child)) child.remove();
  nodes.forEach((node, i) => { if (parent.children[i] !== node) parent.insertBefore(node, parent.children[i] || null); });
  if (focused !== document.activeElement && focused.isConnected) focused.focus({preventScroll: true});
}

// keyed returns a function that returns the element for a key. It creates the
// element at the first call, and forgets it when a key was not used in a round.
function keyed(create) {
  let old = new Map(), current = new Map();
  return {
    get(key, value) { let e = current.get(key) || old.get(key); if (!e) e = create(value); current.set(key, e); return e; },
    next() { old = current; current = new Map(); },
  };
}

const isNumber = v => typeof v === "number" || typeof v === "string" && v.trim() !== "" && isFinite(v);
const compare = (a, b) => isNumber(a) && isNumber(b) ? a - b : collate(String(a ?? ""), String(b ?? ""));
const list = names => names.length > 1 ? names.slice(0, -1).join(", ") + " and " + names.at(-1) : names.join("");
const plural = (n, noun) => n + " " + noun + (n === 1 ? "" : "s");
const span = s => s < 60 ? s + " s" : s < 3600 ? Math.floor(s / 60) + " min" : s < 172800 ? Math.floor(s / 3600) + " h" : Math.floor(s / 86400) + " d";
const seconds = t => Math.max(0, Math.round((Date.parse(data.time) - Date.parse(t)) / 1000));
const age = t => span(seconds(t));
const ms = us => !us ? "–" : us < 1000 ? us + " µs" : (us / 1000).toFixed(us < 10000 ? 1 : 0) + " ms";
const short = n => n >= 1e6 ? (n / 1e6).toFixed(1) + " M" : n >= 1e4 ? Math.round(n / 1e3) + " k" : String(Math.round(n * 10) / 10);

// clock returns a time of day, with the date unless it is today. The node sends its
// local times, which also appear in its explanations and its log. So the page does not
// convert them to the browser's time zone.
function clock(t) {
  const date = t.slice(0, 10), day = {month: "short", day: "numeric", timeZone: "UTC"};
  return (date === data.time.slice(0, 10) ? "" : new Date(date).toLocaleDateString("en", day) + " ") + t.slice(11, 19);
}
const timeZone = t => "UTC" + (t.match(/[+-]\d\d:\d\d$/)?.[0] ?? "");

// condition returns the status of a living member unless it is serving, and
// otherwise its state.
const condition = m => m.state === "alive" && m.status && m.status !== "serving" ? m.status : m.state;
const when = t => `${clock(t)}, ${age(t)} ago`;

// announce sets the first line of the page, and the color of its icon.
function announce(level, sentence) {
  const color = {alive: "2b8a3e", suspect: "d9730d", dead: "d6336c"}[level], icon = $("icon").href.replace(/%23\w{6}/, "%23" + color);
  if ($("icon").href !== icon) $("icon").href = icon;
  $("summary").firstChild.className = "dot " + level;
  text($("summary").lastChild, sentence);
}

function summary(d) {
  const current = d.members.filter(m => m.state !== "dead" || Date.parse(d.time) - Date.parse(m.since) < recentFailure);
  const n = d.counts, dead = current.filter(m => m.state === "dead").length, suspect = n.suspect || 0, here = (n.alive || 0) + suspect;
  const about = (what, one, many) => {
    const names = current.filter(m => condition(m) === what).map(m => m.name).sort(collate);
    return !names.length ? "" : ` ${names.length > 3 ? names.length + " members" : list(names)} ${names.length > 1 ? many : one}.`;
  };
  let s = "";
  if (d.members.some(m => m.self && m.state === "left")) s = "This node is not a member.";
  else if (dead) s = `${here} of ${here + dead} members ${here === 1 ? "is" : "are"} alive.` + about("dead", "has failed", "have failed");
  else if (here === 1) s = "This node is alone.";
  else if (!suspect) s = d.health ? `As far as this node knows, all ${here} members are alive.` : here === 2 ? "Both members are alive." : `All ${here} members are alive.`;
  s += about("suspect", "is suspected of having failed", "are suspected of having failed");
  for (const status of ["unhealthy", "draining"]) s += about(status, "is " + status, "are " + status);
  const has = severity => d.problems.some(p => p.severity === severity);
  if (has("critical")) s += " This node has a critical problem.";
  const unwell = suspect || d.health || !d.ready || has("warning") || d.members.some(m => m.status === "unhealthy");
  announce(dead || has("critical") ? "dead" : unwell ? "suspect" : "alive", s.trim());
}

// groupBy returns the items by the results of a function.
function groupBy(items, key) {
  const groups = new Map();
  for (const item of items) { const k = key(item); if (groups.has(k)) groups.get(k).push(item); else groups.set(k, [item]); }
  return groups;
}

// memberProblems returns a line for each group of members that fail in the same way.
function memberProblems(d) {
  const failing = d.members.filter(m => m.state === "dead" || m.state === "suspect" || m.state === "alive" && (m.cause || m.check && !m.self));
  const groups = [...groupBy(failing, m => m.state + (m.cause || m.check))], dead = failing.filter(m => m.state === "dead");
  const lines = groups.sort((a, b) => order[a[1][0].state] - order[b[1][0].state] || b[1].length - a[1].length).map(([key, all]) => {
    const [m] = all.sort((a, b) => compare(a.name, b.name)), shown = all.slice(0, all.length > 6 ? 5 : 6), rest = all.length - shown.length;
    const line = {key, level: m.state === "dead" ? "dead" : "suspect", names: shown.map(m => m.name), text: rest ? `and ${rest} more ` : ""}, is = all.length > 1 ? "are" : "is";
    if (m.state === "alive" && !m.cause) return {...line, code: "check_failing", text: `${line.text}${is} unhealthy. The check fails: ${m.check}.`};
    line.text += {dead: "failed", alive: "refuted a suspicion", suspect: is + " suspected"}[m.state];
    line.text += (m.cause ? `. Probable cause: ${m.cause}.` : ". The cause is not known yet.") + common(all, d.members);
    return {...line, code: m.code, time: all.map(m => m.since).sort()[0]};
  });
  const shared = lines.filter(line => line.level === "dead").length > 1 && common(dead, d.members);
  return shared ? [{key: "shared", level: "dead", text: `${dead.length} members have failed.` + shared}, ...lines] : lines;
}

// ownProblems returns a line for each problem of this node.
function ownProblems(d) {
  const lines = d.problems.map((p, i) => ({...p, key: p.code + i, level: p.severity})), drops = d.samples.drops.slice(-30);
  const add = (key, level, text) => lines.push({key, level, text}), dropped = drops.reduce((a, b) => a + b, 0);
  if (d.health) add("health", "warning", `This node misses answers, or was suspected itself. Its health score is ${d.health}; 0 is healthy.`);
  if (dropped) add("drops", "info", `${plural(dropped, "message")} dropped within ${span(drops.length * 10)}. See “Dropped” below.`);
  return lines;
}

// problems lists all that is wrong. A critical problem of this node comes first,
// because it may be the reason why members seem to have failed.
const problemRows = keyed(() => el("li", "", el("span", "dot"), el("span", "any"), el("span", "soft")));
function problems(d) {
  const own = ownProblems(d), lines = [...own.filter(p => p.level === "critical"), ...memberProblems(d), ...own.filter(p => p.level !== "critical")];
  arrange($("problems"), lines.map(({key, level, names = [], text: sentences, code, time}) => {
    const li = problemRows.get(key), signature = JSON.stringify([names, sentences, code]);
    li.children[0].className = "dot " + level;
    if (li.signature !== signature) {
      li.signature = signature;
      li.children[1].replaceChildren(...names.flatMap((name, i) => [i ? ", " : "", button(name, () => details(name))]),
        (names.length ? " " : "") + sentences + " ", code ? el("span", "mono code", code) : "");
    }
    text(li.children[2], time ? when(time) : "");
    return li;
  }));
  problemRows.next();
  $("problem-card").hidden = !lines.length;
}

// stat shows a value, and a plot of its last hour with its highest value.
function stat(i, title, now, unit, values, format) {
  let card = $("stats").children[i];
  if (!card) {
    card = el("div", "card"); $("stats").append(card);
    card.innerHTML = `<h2 class="soft"></h2><div class="value"><span></span><small></small></div><svg preserveAspectRatio="none" viewBox="0 0 100 40" aria-hidden="true"><path class="area"/><path/></svg><div class="axis"><span></span><span></span><span>now</span></div>`;
  }
  const [area, line] = card.querySelectorAll("path"), top = Math.max(...values, 0), max = top || 1, n = Math.max(values.length - 1, 1);
  const path = (values.length === 1 ? [...values, ...values] : values).map((v, i) => (i ? "L" : "M") + (i / n * 100).toFixed(2) + " " + (40 - v / max * 37).toFixed(2)).join("");
  line.setAttribute("d", path); area.setAttribute("d", path && path + "L100 40L0 40Z");
  text(card.firstChild, title); text(card.querySelector(".value span"), now); text(card.querySelector("small"), unit);
  text(card.lastChild.children[0], span(Math.min(values.length * 10, seconds(data.start))) + " ago"); text(card.lastChild.children[1], top ? "max " + format(top) : "");
}

const rows = keyed(() => {
  const tr = el("tr"); tr.tabIndex = 0;
  tr.append(el("td", "wrap", el("span")), el("td", "mono"), el("td", "", el("span", "dot"), el("span")), el("td", "soft"),
    el("td", "zone"), el("td", "num"), el("td", "num distance"), el("td", "wrap mono soft", el("span")));
  tr.onclick = () => { if (getSelection().isCollapsed) details(tr.name); };
  tr.onkeydown = e => {
    if (e.key === "Enter") { e.preventDefault(); details(tr.name); } // or it would press the button of the dialog
    const to = e.key === "ArrowDown" ? tr.nextElementSibling : e.key === "ArrowUp" ? tr.previousElementSibling : null;
    if (to) { e.preventDefault(); to.focus(); }
  };
  return tr;
});

function fill(tr, m) {
  const [name, addr, state, since, zone, rtt, distance, meta] = tr.children;
  const described = [...Object.entries(m.tags || {}).map(p => pairText(...p)), m.text].join(" ").trim();
  tr.name = m.name;
  text(name.firstChild, m.name); name.title = m.name;
  text(addr, m.addr); text(zone, m.zone);
  text(state.lastChild, m.state === "alive" && m.status || m.state); state.firstChild.className = "dot " + condition(m); state.title = m.check || m.cause || "";
  text(since, age(m.since)); since.title = clock(m.since);
  text(rtt, m.self ? "this node" : ms(m.rtt)); text(distance, m.self ? "" : ms(m.distance));
  text(meta.firstChild, described); meta.title = described;
}

function members(d) {
  const matches = matcher($("filter").value, d.members), state = $("state").value;
  const found = d.members.filter(m => (!state || m.state === state || m.status === state) && matches(m));
  const get = m => sort.key === "state" ? order[condition(m)] : sort.key === "since" ? -Date.parse(m.since) : m[sort.key];
  found.sort((a, b) => (sort.up ? 1 : -1) * compare(get(a), get(b)) || collate(a.name, b.name));
  matching = found.length;
  arrange($("members"), found.slice(0, limit).map(m => { const tr = rows.get(m.name); fill(tr, m); return tr; }));
  rows.next();
  $("table").classList.toggle("zones", d.members.some(m => m.zone));
  $("table").classList.toggle("distances", d.members.some(m => m.distance));
  const tagged = d.members.some(m => m.tags);
  text($("described"), !tagged ? "Metadata" : d.members.some(m => m.text) ? "Tags and metadata" : "Tags");
  $("statuses").hidden = !d.members.some(m => m.status);
  $("none").hidden = found.length > 0;
  text($("count"), found.length === d.members.length ? found.length : `${found.length} of ${d.members.length}`);
}

// groupings updates the choice of the tags by which members are grouped. A tag
// that is the same for all members is no choice, unless it is the only one.
function groupings(d) {
  const byKey = groupBy(d.members.flatMap(m => [...m.pairs]), p => p[0]), select = $("group");
  const keys = [...byKey].filter(([, pairs]) => {
    const values = new Set(pairs.map(p => p[1])).size;
    return values <= 50 && (values > 1 || pairs.length < d.members.length || byKey.size === 1);
  }).map(([k]) => k).filter(Boolean).sort(collate);
  select.hidden = !keys.length;
  if (select.keys !== keys.join()) {
    const chosen = select.keys ? select.value : saved.get("group") ?? (d.members.length >= manyMembers ? "zone" : "");
    select.keys = keys.join();
    select.replaceChildren(new Option("not grouped", ""), ...keys.map(k => new Option("by " + k, k)));
    select.value = keys.includes(chosen) ? chosen : "";
  }
}

// resize gives an element a number of children with a tag.
function resize(parent, n, tag) {
  while (parent.children.length > n) parent.lastChild.remove();
  while (parent.children.length < n) parent.append(el(tag));
}

// map shows each member as a square: by groups, and in the order of the names. A
// click on a group filters the table, and another click ends that.
const blocks = keyed(() => el("div", "", button("", e => {
  $("filter").value = $("filter").value === e.target.filter ? "" : e.target.filter;
  $("state").value = "";
  $("filter").oninput();
}), el("div", "squares")));
function map(d) {
  const key = $("group").value;
  $("map").hidden = d.members.length < manyMembers && !key; $("map").className = d.members.length > 400 ? "many" : "";
  if ($("map").hidden) return;
  const groups = groupBy([...d.members].sort((a, b) => collate(a.name, b.name)), m => key ? m.pairs.get(key) : undefined);
  arrange($("map"), [...groups].sort((a, b) => collate(a[0] ?? "", b[0] ?? "")).map(([value, all]) => {
    const filter = value === undefined ? "!" + quote(key) : pairText(key, value), block = blocks.get(filter), [label, squares] = block.children;
    const here = all.filter(m => m.state === "alive" || m.state === "suspect").length;
    label.hidden = !key; label.filter = filter;
    text(label, `${value === undefined ? "without " + key : value || '""'}: ${here === all.length ? here : here + " of " + all.length} alive`);
    resize(squares, all.length, "i");
    all.forEach((m, i) => { set(squares.children[i], "className", condition(m)); set(squares.children[i], "title", m.name); });
    return block;
  }));
  blocks.next();
}
$("map").onclick = e => { if (e.target.tagName === "I") details(e.target.title); };

// color returns the color of a member's shards. It stays the same while the page
// is open. The golden angle separates the hues of any number of members.
const colors = new Map();
function color(name) {
  if (!colors.has(name)) colors.set(name, `oklch(${[0.66, 0.78, 0.56][colors.size % 3]} 0.12 ${(255 + colors.size * 137.5) % 360})`);
  return colors.get(name);
}

// shardCard shows each shard as a square in the color of its owner, and the
// latest moves. Pointing at an owner shows only its shards. A click on a square, or
// its number in the field, names its owner.
const shardField = () => el("div", "lookup", el("label", "", "Shard ", Object.assign(el("input"), {type: "number", min: 0, placeholder: "number"})), el("output", "any"));
const shardCards = keyed(name => Object.assign(
  el("section", "card shards", el("div", "bar", el("h2", "", `Shards “${name}”`), el("span", "soft any")), el("div"), el("div", "owners"), shardField(), el("ul")),
  {owners: keyed(owner => el("span", "", el("span", "dot"), button(owner, () => details(owner)), el("span", "soft"))),
    moves: keyed(m => el("li", "any", el("span", "soft mono", clock(m.time)), moveText(m)))}));
const moveText = m => plural(m.shards, "shard") + (!m.from ? ` assigned to ${m.to}` : !m.to ? ` of ${m.from} left without an owner` : ` moved from ${m.from} to ${m.to}`);
function shardCard(s) {
  const card = shardCards.get(s.name, s.name), [bar, squares, owners, lookup, moves] = card.children, names = Object.keys(s.owners).sort(collate), ownerOf = [];
  for (const name of names) for (const shard of s.owners[name]) ownerOf[shard] = name;
  const free = s.count - names.reduce((n, name) => n + s.owners[name].length, 0);
  const where = s.count === 1 ? [free ? "singleton without an owner" : `singleton on ${names[0]}`, s.running && "running here"] :
    [`${s.count - free} on ${plural(names.length, "member")}`, free && `${free} without an owner`, `${s.running} running here`];
  text(bar.lastChild, [...where, s.ending && `${s.ending} ending`, s.waiting && `${s.waiting} waiting`].filter(Boolean).join(" · "));
  arrange(owners, names.map(name => {
    const owner = card.owners.get(name, name), point = on => { card.pointed = on ? name : undefined; data.shards.forEach(shardCard); };
    owner.style.setProperty("--owner", color(name));
    owner.onpointerenter = () => point(true); owner.onpointerleave = () => point(false);
    text(owner.lastChild, " " + s.owners[name].length);
    return owner;
  }));
  squares.className = "squares" + (s.count > 1024 ? " many" : "") + (names.includes(card.pointed) ? " pointed" : "");
  resize(squares, s.count, "i");
  const field = lookup.querySelector("input"), chosen = field.valueAsNumber;
  lookup.hidden = s.count === 1; set(field, "max", String(s.count - 1));
  field.oninput = () => shardCard(s);
  squares.onclick = e => { if (e.target !== squares) { field.value = [...squares.children].indexOf(e.target); shardCard(s); } };
  text(lookup.lastChild, field.value === "" ? "Enter a number or select a square to see its owner." : !field.validity.valid ? `does not exist: the numbers are 0 to ${s.count - 1}.` :
    ownerOf[chosen] ? `is assigned to ${ownerOf[chosen]}.` : "has no owner.");
  [...squares.children].forEach((cell, shard) => {
    const name = ownerOf[shard], title = `shard ${shard}: ${name ?? "no owner"}`;
    if (cell.title !== title) { cell.title = title; cell.style.setProperty("--owner", name ? color(name) : ""); }
    set(cell, "className", (!name ? "nobody" : name === card.pointed ? "own" : "") + (shard === chosen ? " chosen" : ""));
  });
  arrange(moves, s.moves.map(m => card.moves.get(JSON.stringify(m), m)));
  moves.hidden = !s.moves.length;
  card.owners.next(); card.moves.next();
  return card;
}

// kvCard shows the voters of a KV, and whether each may be restarted. A page that is
// out of date hides these answers.
const kvCards = keyed(name => Object.assign(el("section", "card kv", el("div", "bar", el("h2", "", `KV “${name}”`), el("span", "any verdict")), el("ul")),
  {voters: keyed(voter => el("li", "", el("span", "dot"), button(voter, () => details(voter)), el("span", "any"), el("span", "soft any verdict")))}));
function kvCard(k) {
  const card = kvCards.get(k.name, k.name), [bar, voters] = card.children, spare = k.voters.filter(v => v.may_restart).map(v => v.name);
  text(bar.lastChild, !k.voters.length ? "It has no voters." : k.may_restart ? "Any one voter may be restarted now." :
    spare.length ? `Only ${spare.join(" or ")} may be restarted now.` : "No voter is known to be safe to restart now.");
  arrange(voters, k.voters.map(v => {
    const li = card.voters.get(v.name, v.name), [dot, , state, restart] = li.children;
    dot.className = "dot " + (v.state === "ready" ? "alive" : v.state === "absent" ? "dead" : "suspect");
    text(state, v.state); text(restart, v.may_restart ? "may be restarted" : "do not restart: " + v.reason);
    return li;
  }));
  voters.hidden = !k.voters.length;
  card.voters.next();
  return card;
}

const events = keyed(h => el("li", "", el("span", "soft mono"), h.member ? button(h.member, () => details(h.member)) : el("b"), el("span", "any", h.text)));
function recentEvents(d) {
  const seen = new Map(); // equal entries get different keys
  arrange($("history"), (d.history.length ? d.history : [{member: "", text: "Nothing has happened yet."}]).map(h => {
    let key = h.time + h.member + h.text; seen.set(key, (seen.get(key) || 0) + 1); key += seen.get(key);
    const li = events.get(key, h);
    text(li.firstChild, h.time ? clock(h.time) : "");
    return li;
  }));
  events.next();
}

// table shows rows of any form in a card whose columns can be sorted.
const cards = keyed(name => {
  const head = el("tr"), body = el("tbody"), error = el("div", "empty soft any");
  const card = el("section", "card", el("div", "bar", el("h2", "", name)), error, el("div", "scroll", el("table", "", el("thead", "", head), body)));
  return Object.assign(card, {head, body, error, sort: null, trs: keyed(() => el("tr"))});
});
function table(key, s) {
  const card = cards.get(key, s.name), isMap = s.rows && !Array.isArray(s.rows);
  let all = isMap ? Object.entries(s.rows).map(([key, value]) => value && typeof value === "object" && !Array.isArray(value) ? {key, ...value} : {key, value}) : s.rows || [];
  const isRow = r => r && typeof r === "object" && !Array.isArray(r), cell = (r, k) => isRow(r) ? r[k] : r;
  const keys = [...new Set(all.flatMap(r => isRow(r) ? Object.keys(r) : ["value"]))].filter(k => !(s.name === "Shared entries" && k === "version"));
  if (card.head.keys !== keys.join("\0")) {
    card.head.keys = keys.join("\0");
    card.head.replaceChildren(...keys.map(k => { const th = el("th", "", el("button", "", k)); th.key = k; return th; }));
    for (const th of card.head.children) th.firstChild.onclick = () => { card.sort = nextSort(card.sort, th.key); if (data) sections(data); };
  }
  for (const th of card.head.children) { mark(th, card.sort, th.key); th.className = all.every(r => typeof cell(r, th.key) === "number") ? "num" : ""; }
  if (card.sort) all = [...all].sort((a, b) => (card.sort.up ? 1 : -1) * compare(cell(a, card.sort.key), cell(b, card.sort.key)));
  const seen = new Map(); // a row is recognized by its first column
  arrange(card.body, all.map(r => {
    let id = JSON.stringify(cell(r, keys[0])); seen.set(id, (seen.get(id) || 0) + 1); id += seen.get(id);
    const tr = card.trs.get(id);
    resize(tr, keys.length, "td");
    keys.forEach((k, i) => {
      const v = cell(r, k);
      set(tr.children[i], "className", typeof v === "number" ? "mono num" : "mono wrap");
      if (tr.children[i].dataset.column !== k) tr.children[i].dataset.column = k; // its caption on a phone
      text(tr.children[i], v && typeof v === "object" ? JSON.stringify(v) : v);
    });
    return tr;
  }));
  card.trs.next();
  card.error.hidden = !s.error && all.length > 0; text(card.error, s.error || "There are no rows.");
  return card;
}

// store shows the memory of shared data.
const size = n => n < 1024 ? n + " B" : n < 1 << 20 ? (n / 1024).toFixed(1) + " KiB" : (n / (1 << 20)).toFixed(1) + " MiB";
function store(s) {
  $("store").hidden = !s;
  if (s) text($("usage"), [`${size(s.live)} live`, `${size(s.tombstones)} of tombstones` + (s.tombstones ? ` (${size(s.evictable)} evictable)` : ""),
    `limit ${size(s.limit)}`, ...(s.kept ? [`${size(s.kept)} kept for other members`] : []), `deletes are remembered for ${span(Math.floor(s.retention / 1e6))}`].join(" · "));
}

// backlog shows the lengths of the application's queues.
function backlog({user_broadcasts = 0, outbox, messages = 0, events = 0}) {
  const inOutbox = outbox === undefined ? "" : `messages in the Outbox: ${outbox} · `;
  text($("backlog"), `${inOutbox}broadcasts to send: ${user_broadcasts} · messages to handle: ${messages} · events to handle: ${events}`);
}

function sections(d) {
  const drops = Object.entries(d.stats.Dropped || {}).filter(([, n]) => n).map(([k, n]) => ({"queue or layer": k.split(": ")[0], reason: k.split(": ").slice(1).join(": "), number: n}));
  const out = (d.sections || []).map((s, i) => table(i + s.name, s));
  if (drops.length) out.push(table("drops", {name: "Dropped since the start", rows: drops.sort((a, b) => b.number - a.number)}));
  cards.next();
  arrange($("sections"), out);
}

function render() {
  const d = data, s = d.samples, last = a => a.length ? a.at(-1) : 0;
  document.title = d.node + " · memberlist";
  text($("name"), d.node); text($("address"), d.address); text($("clock"), `running for ${age(d.start)} · times in ${timeZone(d.time)}`);
  summary(d); problems(d);
  stat(0, "Members", (d.counts.alive || 0) + (d.counts.suspect || 0), "alive", s.members, short);
  stat(1, "Round trip", ms(d.rtt), "median", s.rtt, ms);
  stat(2, "Packets", short(last(s.packets)), "per second", s.packets, short);
  stat(3, "Dropped", short(d.dropped), "in total", s.drops, n => short(n) + " in 10 s");
  members(d); comparison(d); groupings(d); map(d); recentEvents(d); backlog(d.stats.Queued || {}); store(d.store); sections(d);
  arrange($("shards"), (d.shards || []).map(shardCard));
  arrange($("kvs"), (d.kvs || []).map(kvCard));
  shardCards.next(); kvCards.next();
  if ($("details").open) updateDetails();
}

// locate returns the address of this page with further parameters. A proxy may have
// added a prefix to it, and may need its parameters. The address is absolute,
// because fetch refuses one that inherits a password from the page (Fetch
// Standard, constructor of Request).
function locate(parameters) {
  const url = new URL(location.origin + location.pathname + location.search);
  for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
  return url;
}

// request returns the response to a request. Fetch has no timeout of its own.
async function request(parameters) {
  let r, body;
  try {
    r = await fetch(locate(parameters), {signal: AbortSignal.timeout(30000)});
    body = await r.text();
  } catch { throw new Error(noAnswer); }
  if (!r.ok) throw new Error(`The server answered: ${r.status} ${r.statusText}. ${body.startsWith("<") ? "" : body.slice(0, 300)}`);
  return body;
}

const noAnswer = "This node does not answer.";
const parse = body => { try { return parseExact(body); } catch { throw new Error("The server answered with another page. Is a login required?"); } };

// ranges returns sorted numbers in the form "1, 4–6".
const ranges = all => all.map((n, i) => all[i - 1] !== n - 1 ? (i ? ", " : "") + n : all[i + 1] !== n + 1 ? "–" + n : "").join("");

// factsOf returns the captions and values in the dialog of a member.
function factsOf(m) {
  if (!m) return [["state", "not in this node’s table of members"]];
  const host = a => a.replace(/:\d+$/, ""), page = host(m.addr) !== host(data.address) && data.page?.replace("HOST", host(m.addr));
  const shards = (data.shards || []).filter(s => Object.hasOwn(s.owners, m.name)).map(s => [`shards “${s.name}”`, ranges(s.owners[m.name])]);
  return [["address", m.addr], ["state", `${m.state} since ${clock(m.since)}, for ${age(m.since)}`], ["round trip", m.rtt && ms(m.rtt)],
    ["distance", m.distance && ms(m.distance)], ["status", m.status], ["check", m.check], ...shards, ["metadata", m.text],
    ...[...m.pairs].map(([k, v]) => [k, v || '""']), ["its own page", page, "a"]].filter(fact => fact[1]);
}

// shown is the member in the dialog. Its other fields say for which state, and when,
// the explanation was requested.
let shown = null;
function details(name) {
  shown = {name};
  text($("d-name"), name); text($("d-text"), "…");
  if (!$("details").open) $("details").showModal();
  $("details").scrollTop = 0;
  updateDetails();
}

const factRows = keyed(tag => el("div", "", el("dt"), el("dd", "", el(tag))));
function updateDetails() {
  const m = data.members.find(m => m.name === shown.name), seen = new Map(); // a tag may be called "state"
  arrange($("d-facts"), factsOf(m).map(([caption, value, tag = "span"]) => {
    seen.set(caption, (seen.get(caption) || 0) + 1);
    const row = factRows.get([seen.get(caption), tag, caption].join(), tag), content = row.lastChild.firstChild;
    text(row.firstChild, caption); text(content, value);
    if (tag === "a") set(content, "href", value);
    return row;
  }));
  factRows.next();
  explain(m);
}

// explain requests the explanation again when the member has changed, and from time to
// time because it has durations. The node connects to a failing member for each request,
// which is why those become rarer: see recheckInterval in causes.go.
async function explain(m) {
  const state = JSON.stringify([m?.state, m?.since, m?.cause, m?.status, m?.check, data.history.find(h => h.member === shown.name)]);
  const pause = m?.state === "alive" && !m.cause ? 1 : Math.min(Math.max(m ? seconds(m.since) / 10 : 60, 5), 60);
  const isSelected = !getSelection().isCollapsed && getSelection().containsNode($("d-text"), true);
  if (shown.isWaiting || state === shown.state && (isSelected || seconds(shown.time) < pause)) return;
  const asked = Object.assign(shown, {state, time: data.time, isWaiting: true});
  let answer;
  try { answer = await request({get: "explain", member: asked.name}); } catch (e) { answer = e.message; asked.state = null; }
  asked.isWaiting = false;
  if (shown === asked) text($("d-text"), answer.trim());
}

// The answer to "Do they agree?" is shown with its age, and only until this node
// sees other members than when it asked. A new suspicion also ends a yes.
let question = null;
const namesIn = (d, ...states) => d.members.filter(m => states.includes(m.state)).map(m => m.name);
const membership = d => namesIn(d, "alive", "suspect").join("\0");
function comparison(d) {
  const isInDoubt = question?.agree && namesIn(d, "suspect").some(name => !question.suspects.includes(name));
  if (isInDoubt || question && question.members !== membership(d)) {
    question = null;
    text($("views"), "The members have changed since you asked. Ask again.");
  }
  text($("asked"), question ? `Asked at ${when(question.time)}.` : "");
}

function comparisonLines({agree, groups, silent, failed, skipped}) {
  const lines = [], few = a => a.length > 5 ? a.slice(0, 4).join(", ") + ` and ${a.length - 4} more` : list(a), [first] = groups;
  if (groups.length > 1) lines.push("No.", ...groups.map(g => `${few(g.members)} see${g.members.length > 1 ? "" : "s"} ${plural(g.alive, "member")}` +
    (g.missing ? `, but not ${few(g.missing)}` : "") + (g.extra ? `, and also ${few(g.extra)}` : "") + "."));
  else if (first.members.length === 1) lines.push("No other member has answered.");
  else lines.push(`${agree ? "Yes:" : "Not known: only"} ${first.members.length} members answered, and ${agree ? "all" : "these"} see the same ${plural(first.alive, "member")}.`);
  if (silent) lines.push(`No answer from ${few(silent)}.`);
  if (failed) lines.push(`${few(failed)} ${failed.length > 1 ? "count as failed, and were" : "counts as failed, and was"} not asked. A failed member may still run on the other side of a partition.`);
  if (skipped) lines.push(`The node asks only a random sample, which left out ${plural(skipped, "member")}.`);
  return lines;
}

$("compare").onclick = async () => {
  if (!data) return;
  const asked = question = {time: data.time, members: membership(data), suspects: namesIn(data, "suspect")};
  $("comparison").hidden = false; text($("views"), "Asking the other members …"); comparison(data);
  let lines;
  try {
    const answer = parse(await request({get: "compare"}));
    asked.agree = answer.agree; lines = comparisonLines(answer);
  } catch (e) { lines = [e.message]; }
  if (question === asked) $("views").replaceChildren(...lines.map(l => el("div", "", l)));
};

// showStale says why the page is out of date, and takes the colors out of it.
function showStale(reason) {
  document.body.classList.add("stale");
  announce("dead", reason + (data ? ` The page shows the state of ${clock(data.time)}.` : ""));
  text($("d-stale"), $("summary").textContent);
}

// update reads the data. A late answer is announced but awaited, because the
// connection may just be slow.
let nextUpdate = 0; // a timer, or 0 during an update
async function update() {
  clearTimeout(nextUpdate); nextUpdate = 0;
  const late = setTimeout(showStale, 5000, noAnswer);
  try {
    data = parse(await request({get: "json"}));
    data.members.forEach(addTags);
    document.body.classList.remove("stale");
    render();
  } catch (e) { showStale(e.message); }
  clearTimeout(late); clearTimeout(nextUpdate);
  nextUpdate = setTimeout(update, document.hidden ? 10000 : 1000);
}
document.onvisibilitychange = () => { if (nextUpdate && !document.hidden) update(); };

// The fragment of the address has the filters, so a reload or a link keeps them.
const saved = new URLSearchParams(location.hash.slice(1));
function save(...ids) {
  for (const id of ids) if ($(id).value || id === "group") saved.set(id, $(id).value); else saved.delete(id);
  const url = new URL(document.URL);
  url.hash = saved;
  try { history.replaceState(null, "", url); } catch { /* browsers limit the rate of these calls */ }
}
$("filter").value = saved.get("filter") ?? "";
$("state").value = saved.get("state") ?? "";
if ($("state").selectedIndex < 0) $("state").value = "";

const nextSort = (s, key) => ({key, up: s && s.key === key ? !s.up : true});
const mark = (th, s, key) => { if (s && s.key === key) th.setAttribute("aria-sort", s.up ? "ascending" : "descending"); else th.removeAttribute("aria-sort"); };
$("filter").oninput = $("state").onchange = () => { limit = batch; save("filter", "state"); if (data) members(data); };
$("group").onchange = () => { save("group"); if (data) map(data); };
$("table").onscroll = e => {
  const t = e.target;
  if (limit < matching && t.scrollTop + 2 * t.clientHeight > t.scrollHeight) { limit += batch; members(data); }
};
for (const th of document.querySelectorAll("th[data-key]")) th.firstChild.onclick = () => {
  sort = nextSort(sort, th.dataset.key);
  for (const o of document.querySelectorAll("th[data-key]")) mark(o, sort, o.dataset.key);
  if (data) members(data);
};
for (const get of ["json", "metrics"]) $(get).href = locate({get});
addEventListener("keydown", e => { if (e.key === "/" && !/INPUT|SELECT/.test(document.activeElement.tagName) && !$("details").open) { e.preventDefault(); $("filter").focus(); } });
update();
