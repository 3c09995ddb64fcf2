// This file reads the state of the cluster, and sends the commands of the visitor.
"use strict";
const commands = ["kill", "restart", "unplug", "pause", "continue", "leave"];

// hints say what to try next. Each is shown until its command has been used.
const hints = [
  ["kill", "Press Kill. The others know at once, and take over the shards."],
  ["restart", "Restart the node, and it gets its share of the shards back."],
  ["unplug", "Pull a cable. The host falls silent, and with a HostTimeout of 1 s the others know in a second."],
  ["write", "Write a color on each side of the cut. Gossip takes it to all nodes in reach."],
  ["heal", "Heal the network. The nodes find each other, and the later color wins."],
  ["pause", "Pause a node. Its process stalls, but its host answers, so the others wait for seconds."],
  [null, "Open a status page to see what a node knows, and why."],
];
const used = new Set();

let cluster = null, selected = 0, lastPacket = null, refusal = "";

async function run(verb, ...args) {
  const answer = await fetch("command", {method: "POST", body: [verb, ...args].join(" ")});
  refusal = answer.ok ? "" : await answer.text();
  if (answer.ok) used.add(verb);
}

function showControls() {
  const node = cluster.nodes[selected], can = verb => node.commands.includes(verb);
  $("hint").textContent = refusal || hints.find(([verb]) => !used.has(verb))[1];
  $("selected").textContent = `${node.name} ${node.status === "left" ? "has" : "is"} ${node.status}`;
  $("status").href = `nodes/${node.name}/`;
  $("status").hidden = !node.seen;
  for (const verb of commands) $(verb).hidden = !can(verb);
  for (const button of $("colors").querySelectorAll("button")) button.disabled = !can("write");
  $("heal").disabled = !cluster.partitioned;
}

// showTimes shows how long the latest failure of each kind took to become known.
function showTimes() {
  for (const cell of $("times").querySelectorAll("dd")) {
    const seconds = cluster.took[cell.dataset.action];
    cell.textContent = seconds ? seconds.toFixed(1) + " s" : "–";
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
  selected = Math.min(selected, cluster.nodes.length - 1); // the program may have restarted
  drawNodes(cluster.nodes, selected, index => { selected = index; show(); });
  drawShards(cluster.shards, cluster.nodes);
  showControls();
  showTimes();
  showEvents();
  $("summary").textContent = cluster.summary;
}

// watch updates the page ten times per second while it is visible. Packets from
// before the page was opened are not drawn.
async function watch() {
  try {
    cluster = await (await fetch("cluster?after=" + (lastPacket ?? 0))).json();
  } catch {
    $("hint").textContent = "The program has ended. Start it again, and reload this page.";
    return;
  }
  const packets = cluster.packets || [];
  if (lastPacket !== null && !document.hidden) packets.forEach(packet => drawPacket(packet, cluster.nodes));
  lastPacket = packets.at(-1)?.number ?? lastPacket ?? 0;
  show();
  setTimeout(watch, document.hidden ? 2000 : 100);
}

for (const verb of commands) $(verb).onclick = () => run(verb, selected + 1);
for (const verb of ["add", "heal"]) $(verb).onclick = () => run(verb);
for (const button of $("colors").querySelectorAll("button")) button.onclick = () => run("write", selected + 1, button.className);
watch();
