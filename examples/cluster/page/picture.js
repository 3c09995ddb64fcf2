// This file draws the nodes on a ring, their shards around them, and the packets
// between them. Lengths are in the units of the picture's viewBox.
"use strict";
const $ = id => document.getElementById(id);
const center = {x: 200, y: 186}, ringRadius = 134, nodeRadius = 25, shardOrbit = 38;
const flightTime = 450; // in milliseconds; a real packet is too fast to see

// shape adds an SVG element to a parent.
function shape(parent, tag, attributes = {}) {
  const e = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) e.setAttribute(name, value);
  return parent.appendChild(e);
}

const around = (p, radius, turns) => ({x: p.x + radius * Math.sin(2 * Math.PI * turns), y: p.y - radius * Math.cos(2 * Math.PI * turns)});
const placeOf = (index, count) => around(center, ringRadius, index / count);
const moveTo = (p, scale = 1) => `translate(${p.x}px, ${p.y}px) scale(${scale})`;

// scaleOf shrinks the nodes of a large cluster, so that their shards do not touch.
const scaleOf = count => count < 3 ? 1 : Math.min(1, ringRadius * Math.sin(Math.PI / count) / (shardOrbit + 10));

// opinionOf returns the worst state in which a running node sees a node. Those that
// are cut off are not asked.
function opinionOf(nodes, index) {
  const states = nodes.filter(n => n.status === "running" && !n.cutOff).map(n => n.seen[index]);
  return ["suspect", "dead", "left"].find(state => states.includes(state)) || "alive";
}

// caption returns the words below a node: what it does, and what the others say.
function caption(node, opinion) {
  if (opinion === "dead") return node.cause ? "dead: " + node.cause.replaceAll("_", " ") : "dead";
  if (opinion !== "alive") return opinion;
  return node.status === "running" ? "" : node.status;
}

function addNode(index, onSelect) {
  const g = shape($("nodes"), "g", {tabindex: 0, role: "button"});
  shape(g, "circle", {class: "fence", r: shardOrbit + 11});
  shape(g, "circle", {class: "disc", r: nodeRadius});
  shape(g, "text", {class: "name"});
  shape(g, "text", {class: "caption", y: shardOrbit + 20});
  g.onclick = () => onSelect(index);
  g.onkeydown = e => { if (e.key === "Enter" || e.key === " ") { e.preventDefault(); onSelect(index); } };
  return g;
}

function drawNodes(nodes, selected, onSelect) {
  nodes.forEach((node, i) => {
    const g = $("nodes").children[i] || addNode(i, onSelect), opinion = opinionOf(nodes, i);
    const classes = [opinion, node.color, !node.seen && "stopped", node.status === "paused" && "paused", node.cutOff && "cut", i === selected && "selected"];
    g.setAttribute("class", classes.filter(Boolean).join(" "));
    g.setAttribute("aria-pressed", i === selected);
    g.style.transform = moveTo(placeOf(i, nodes.length), scaleOf(nodes.length));
    g.querySelector(".name").textContent = node.name;
    g.querySelector(".caption").textContent = caption(node, opinion);
  });
}

// tiles has the squares of each shard: two if it runs twice.
const tiles = [];

function addTile(index) {
  const g = shape($("shards"), "g");
  shape(g, "rect", {x: -7, y: -7, width: 14, height: 14, rx: 3});
  shape(g, "text").textContent = index;
  return g;
}

// drawShards puts each shard beside its node, always at the same angle. One that
// runs nowhere waits in the center.
function drawShards(shards, nodes) {
  const scale = scaleOf(nodes.length);
  shards.forEach((names, index) => {
    const owners = names || [null], own = tiles[index] ||= [];
    while (own.length > owners.length) own.pop().remove();
    owners.forEach((name, i) => {
      const tile = own[i] ||= addTile(index), at = nodes.findIndex(n => n.name === name);
      const home = name ? placeOf(at, nodes.length) : center;
      tile.style.transform = moveTo(around(home, shardOrbit * scale, index / shards.length), scale);
      tile.setAttribute("class", !name ? "nowhere" : owners.length > 1 ? "twice" : "once");
      tile.dataset.node = name || "";
    });
  });
}

// drawPacket lets a dot fly. It fades halfway if it cannot arrive. An ack waits
// for the dot of its ping.
function drawPacket(packet, nodes) {
  const [from, to] = [packet.from, packet.to].map(address => nodes.findIndex(n => n.address === address));
  if (from < 0 || to < 0 || nodes[from].status === "paused") return;
  const start = placeOf(from, nodes.length), end = placeOf(to, nodes.length);
  const lost = nodes[from].side !== nodes[to].side || !nodes[to].seen;
  const stop = lost ? {x: (start.x + end.x) / 2, y: (start.y + end.y) / 2} : end;
  const timing = {duration: flightTime, delay: packet.kind === "ack" ? flightTime : 0};
  const trail = shape($("packets"), "line", {class: packet.kind, x1: start.x, y1: start.y, x2: stop.x, y2: stop.y});
  trail.animate({opacity: [0, 0.35, 0]}, timing).onfinish = () => trail.remove();
  if (matchMedia("(prefers-reduced-motion)").matches) return;
  const dot = shape($("packets"), "circle", {class: packet.kind, r: 3.5});
  dot.animate({transform: [moveTo(start), moveTo(stop)], opacity: [1, lost ? 0 : 1]}, timing).onfinish = () => dot.remove();
}
