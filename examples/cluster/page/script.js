// This file reads the state of the cluster, and sends the commands of the visitor.
"use strict";
const commands = ["kill", "restart", "unplug", "pause", "continue", "leave"];

// hints say what to try next. Each is shown until its command has been used.
const hints = [
  ["kill", "Press Kill. The others know at once, and take over the shards."],
  ["restart", "Restart the node, and it gets its share of the shards back."],
  ["unplug", "Pull a cable. The host falls silent, and with a HostTimeout of 1 s the others know in a second."],
  ["partition", "Partition the network. Each side marks the other dead, and runs all shards until you heal it."],
  ["pause", "Pause a node. Its process stalls, but its host answers, so the others wait for seconds."],
  [null, "Open a status page to see what a node knows, and why."],
];

// These hints replace them while some node is cut off.
const partitionHint = "The network is partitioned. A side without a majority notices that late. Write a color on each side, and then press Heal.";
const cableHint = "A node without a cable is slow to give up on the others. Write a color there and on another node. Heal plugs the cable in.";

const pollTimeout = 5000, refusalTime = 5000; // in milliseconds

// visit is what the visitor has done in one run of the program. It is stored, so
// that it survives a look at a status page.
let visit = {run: null, selected: 0, used: []};
try { visit = JSON.parse(sessionStorage.visit); } catch { /* a first visit, or storage is disabled */ }
function remember(changes) {
  Object.assign(visit, changes);
  try { sessionStorage.visit = JSON.stringify(visit); } catch { /* storage is disabled */ }
}

let cluster = null, lastPacket = null, isStale = false, refusal = "", refusalTimer = 0;

// pending has the commands whose effect the page does not show yet, and for each
// one whether it was answered. So a double click sends a command once.
const pending = new Map();

async function run(verb, ...args) {
  const command = [verb, ...args].join(" ");
  if (pending.has(command)) return;
  pending.set(command, false);
  try {
    const answer = await fetch("command", {method: "POST", body: command, signal: AbortSignal.timeout(pollTimeout)});
    refuse(answer.ok ? "" : await answer.text());
    if (answer.ok && !visit.used.includes(verb)) remember({used: [...visit.used, verb]});
  } catch {
    refuse(`The program has not answered the command "${command}".`);
  }
  pending.set(command, true);
}

// refuse shows for a while why a command has failed.
function refuse(reason) {
  refusal = reason;
  clearTimeout(refusalTimer);
  refusalTimer = setTimeout(() => { refusal = ""; }, refusalTime);
}

// secondHalf returns the numbers of the nodes that Partition cuts off: half of the
// running nodes, and the stopped nodes among them.
function secondHalf() {
  const running = cluster.nodes.filter(n => n.status === "running");
  const first = cluster.nodes.indexOf(running[Math.ceil(running.length / 2)]);
  return first < 0 ? [] : cluster.nodes.map((_, i) => i + 1).slice(first);
}

const isCut = () => cluster.nodes.some(node => node.side !== 0);

// nextHint says why a color is gone, or else what to try next.
function nextHint() {
  if (cluster.losses) return cluster.losses.join(". ") + ".";
  if (isCut()) return cluster.partitioned ? partitionHint : cableHint;
  return hints.find(([verb]) => !visit.used.includes(verb))[1];
}

function showHeader() {
  const error = isStale ? "The program does not answer. Is it still running? This page keeps trying." : refusal;
  write($("summary"), isStale ? "The picture is out of date." : cluster.summary);
  write($("hint"), error || nextHint());
  $("hint").classList.toggle("error", error !== "");
  document.body.classList.toggle("stale", isStale);
  $("controls").inert = isStale;
}

// showControls disables buttons instead of hiding them, so that no other one moves
// under the pointer.
function showControls() {
  const node = cluster.nodes[visit.selected], can = verb => node.commands.includes(verb);
  write($("selected"), node.sentence);
  $("status").href = `nodes/${node.name}/`;
  $("status").hidden = !hasProcess(node);
  for (const verb of commands) $(verb).disabled = !can(verb);
  for (const button of $("colors").querySelectorAll("button")) button.disabled = !can("write");
  $("partition").disabled = isCut() || !secondHalf().length;
  $("heal").disabled = !isCut();
}

// showTimes shows how long the latest failure of each kind took to become known.
function showTimes() {
  for (const cell of $("times").querySelectorAll("dd")) {
    const seconds = cluster.took[cell.dataset.action];
    write(cell, seconds ? Math.max(seconds, 0.1).toFixed(1) + " s" : "–");
  }
}

// showEvents adds the new events at the top, so that old ones can be selected.
function showEvents() {
  const list = $("events"), latest = list.firstChild?.at ?? -1;
  for (const event of cluster.events.filter(e => e.at > latest)) {
    const item = Object.assign(document.createElement("li"), {at: event.at});
    item.append(Object.assign(document.createElement("time"), {textContent: event.at.toFixed(2) + " s"}), event.text);
    item.classList.toggle("result", / s after it /.test(event.text));
    list.prepend(item);
  }
  while (list.children.length > cluster.events.length) list.lastChild.remove();
}

function show() {
  drawBorders(cluster.nodes);
  drawNodes(cluster.nodes, visit.selected, selected => { remember({selected}); show(); });
  drawShards(cluster.shards, cluster.nodes);
  showControls();
  showTimes();
  showEvents();
}

// beginRun forgets an earlier run of the program.
function beginRun(run) {
  remember({run, selected: 0, used: []});
  for (const id of ["nodes", "events"]) $(id).replaceChildren();
  lastPacket = null;
}

// poll returns the state of the cluster, or null if the program does not answer.
async function poll() {
  try {
    const answer = await fetch("cluster?after=" + (lastPacket ?? 0), {cache: "no-store", signal: AbortSignal.timeout(pollTimeout)});
    return answer.ok ? await answer.json() : null;
  } catch {
    return null;
  }
}

// watch updates the page ten times per second while it is visible. Packets from
// before the page was opened are not drawn.
async function watch() {
  const answered = [...pending.keys()].filter(command => pending.get(command)), latest = await poll();
  isStale = !latest;
  setTimeout(watch, document.hidden ? 2000 : isStale ? 500 : 100);
  for (const command of answered) pending.delete(command);
  if (latest) {
    cluster = latest;
    if (cluster.run !== visit.run) beginRun(cluster.run);
    const packets = cluster.packets || [];
    if (lastPacket !== null && !document.hidden) packets.forEach(packet => drawPacket(packet, cluster.nodes));
    lastPacket = packets.at(-1)?.number ?? lastPacket ?? 0;
    show();
  }
  showHeader();
}

for (const verb of commands) $(verb).onclick = () => run(verb, visit.selected + 1);
for (const verb of ["add", "heal"]) $(verb).onclick = () => run(verb);
$("partition").onclick = () => run("partition", ...secondHalf());
for (const button of $("colors").querySelectorAll("button")) button.onclick = () => run("write", visit.selected + 1, button.className);
watch();
