"use strict";
const $ = id => document.getElementById(id);
const el = (tag, cls, text) => { const e = document.createElement(tag); if (cls) e.className = cls; if (text != null) e.textContent = text; return e; };
const commands = ["pause", "continue", "kill", "leave", "restart"];
const rows = [];

async function run(command) {
  const answer = await fetch("command", {method: "POST", body: command});
  if (!answer.ok) $("summary").textContent = await answer.text();
  else await update();
}

// addRow adds the row of a node. Later updates change only its contents, so
// that a focused button keeps the focus.
function addRow(number) {
  const tr = el("tr"), row = {number, tr, seen: [], buttons: {}};
  row.box = el("input"); row.box.type = "checkbox"; row.box.onchange = select;
  row.name = el("a"); row.address = el("td", "mono"); row.rtt = el("td", "mono"); row.status = el("td");
  row.actions = el("td", "actions");
  for (const command of commands) {
    const button = row.buttons[command] = el("button", "", command[0].toUpperCase() + command.slice(1));
    button.onclick = () => run(command + " " + number);
    row.actions.append(button);
  }
  const box = el("td"), name = el("td");
  box.append(row.box); name.append(row.name);
  tr.append(box, name, row.address, row.rtt, row.status, row.actions);
  rows.push(row); $("nodes").append(tr);
}

function fill(row, node) {
  row.box.ariaLabel = "Select " + node.name;
  row.name.textContent = node.name;
  if (node.seen) row.name.href = "nodes/" + node.name + "/"; else row.name.removeAttribute("href");
  row.address.textContent = node.address;
  row.rtt.textContent = node.rtt ? node.rtt.toFixed(2) + " ms" : "";
  row.status.textContent = node.status;
  for (const command of commands) row.buttons[command].hidden = !node.commands.includes(command);
  while (row.seen.length < rows.length) {
    const td = el("td"), state = el("span", "state");
    td.append(state); row.actions.before(td); row.seen.push(state);
  }
  row.seen.forEach((cell, i) => {
    const state = node.seen && i !== row.number - 1 ? node.seen[i] : null; // a node has no state for itself
    cell.textContent = state === "" ? "–" : state; cell.className = "state " + (state || "");
  });
}

// showShard updates the tile of a shard. It has the color of its node, and lights
// up when the shard moves.
function showShard(names, index) {
  const tile = $("shards").children[index] || $("shards").appendChild(el("div"));
  const text = names ? names.join(" + ") : "nowhere";
  if (tile.lastChild?.textContent === text) return;
  tile.replaceChildren(el("span", "mono", "shard " + index), el("b", "", text));
  tile.className = !names ? "nowhere" : names.length > 1 ? "twice" : "once";
  if (names) tile.style.setProperty("--hue", names[0].slice("node".length) * 137.5); // the golden angle keeps hues apart
  if (!matchMedia("(prefers-reduced-motion)").matches) tile.animate({boxShadow: ["0 0 0 3px currentColor", "0 0 0 0 transparent"]}, 1500);
}

// select allows a partition if some nodes, but not all, are selected.
function select() {
  const chosen = rows.filter(row => row.box.checked);
  $("partition").disabled = !chosen.length || chosen.length === rows.length;
  return chosen;
}

function show(cluster) {
  while (rows.length < cluster.nodes.length) addRow(rows.length + 1);
  $("head").replaceChildren(...["", "Node", "Address", "RTT", "Process", ...cluster.nodes.map(n => n.name), ""].map(text => el("th", "", text)));
  cluster.nodes.forEach((node, i) => fill(rows[i], node));
  cluster.shards.forEach(showShard);
  $("summary").textContent = cluster.summary;
  $("heal").disabled = !cluster.partitioned;
  select();
  $("events").replaceChildren(...cluster.events.toReversed().map(event => {
    const li = el("li"), at = el("time", "mono", event.at.toFixed(3) + " s");
    li.append(at, event.text); return li;
  }));
}

async function update() {
  const answer = await fetch("cluster");
  show(await answer.json());
}

async function watch() {
  try { await update(); } catch { $("summary").textContent = "The program has ended."; }
  setTimeout(watch, document.hidden ? 5000 : 300);
}

$("add").onclick = () => run("add");
$("heal").onclick = () => run("heal");
$("partition").onclick = () => run("partition " + select().map(row => row.number).join(" "));
watch();
