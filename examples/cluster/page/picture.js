// This file draws the nodes on a ring, their shards around them, and the packets
// between them. Lengths are in the units of the picture's viewBox.
"use strict";
const $ = id => document.getElementById(id);
const flightTime = 450; // in milliseconds; a real packet is too fast to see
const maxFlights = 60; // more packets at once hide the nodes, and slow a phone down

// shape adds an SVG element to a parent.
function shape(parent, tag, attributes = {}) {
  const e = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) e.setAttribute(name, value);
  return parent.appendChild(e);
}

const around = (p, radius, turns) => ({x: p.x + radius * Math.sin(2 * Math.PI * turns), y: p.y - radius * Math.cos(2 * Math.PI * turns)});
const moveTo = (p, scale = 1) => `translate(${p.x}px, ${p.y}px) scale(${scale})`;

// layoutOf returns the sizes for a number of nodes. A crowded ring leaves out the
// causes of failures and the numbers of shards, so that the rest is readable on a
// phone. Any other ring leaves room for a caption below its lowest node.
function layoutOf(count) {
  if (count <= 6) return {crowded: false, center: {x: 200, y: 176}, ring: 127, orbit: 38, scale: 1, tileScale: 1};
  const ring = 160, scale = Math.min(1, ring * Math.sin(Math.PI / count) / 31);
  return {crowded: true, center: {x: 200, y: 192}, ring, orbit: 25 * scale, scale, tileScale: 0.55 * scale};
}

function placeOf(index, count) {
  const {center, ring} = layoutOf(count);
  return around(center, ring, index / count);
}

const hasProcess = node => node.status !== "killed" && node.status !== "left";

// caption returns the lines beside a node: what the others say, or else what it does.
function caption(node) {
  if (node.opinion === "dead" && node.status !== "left") return node.cause ? ["dead", node.cause.replaceAll("_", " ")] : ["dead"];
  if (node.opinion === "suspect") return ["suspect"];
  return node.status === "running" ? [] : [node.status];
}

// write changes a text only if it differs, so that a screen reader does not repeat it.
function write(e, text) {
  if (e.textContent !== text) e.textContent = text;
}

function addNode(index, onSelect) {
  const g = shape($("nodes"), "g", {tabindex: 0, role: "button"});
  shape(g, "circle", {class: "fence"});
  shape(g, "circle", {class: "disc"});
  shape(g, "text", {class: "name"});
  shape(g, "use", {class: "mark"});
  shape(g, "text", {class: "caption"});
  shape(g, "text", {class: "caption", y: 70});
  g.onclick = () => onSelect(index);
  g.onkeydown = e => { if (e.key === "Enter" || e.key === " ") { e.preventDefault(); onSelect(index); } };
  return g;
}

function drawNodes(nodes, selected, onSelect) {
  const {crowded, scale} = layoutOf(nodes.length), radius = crowded ? 18 : 25;
  $("picture").classList.toggle("crowded", crowded);
  nodes.forEach((node, i) => {
    const g = $("nodes").children[i] || addNode(i, onSelect), [fence, disc, name, mark, stateText, causeText] = g.children;
    const classes = [node.opinion, node.color, !hasProcess(node) && "stopped", node.side < 0 && "unplugged", i === selected && "selected"];
    g.setAttribute("class", classes.filter(Boolean).join(" "));
    g.setAttribute("aria-pressed", i === selected);
    g.setAttribute("aria-label", [node.sentence, ...caption(node), node.color].filter(Boolean).join(", "));
    g.style.transform = moveTo(placeOf(i, nodes.length), scale);
    fence.setAttribute("r", crowded ? 31 : 48);
    disc.setAttribute("r", radius);
    write(name, crowded ? String(i + 1) : node.name);
    mark.setAttribute("href", "#mark-" + node.status); // only killed and paused nodes have a mark
    mark.style.transform = moveTo(around({x: 0, y: 0}, radius + 4, crowded ? i / nodes.length : 1 / 8));
    const [state = "", cause = ""] = caption(node);
    write(stateText, state);
    write(causeText, crowded ? "" : cause);
    placeCaption(stateText, crowded, i / nodes.length);
  });
}

// placeCaption puts a text below its node. On a crowded ring it points to the
// center instead, like a spoke, and so cannot meet the text of a neighbor.
function placeCaption(text, crowded, turns) {
  const isRight = turns < 0.5;
  text.style.textAnchor = !crowded ? "middle" : isRight ? "end" : "start";
  text.style.transform = !crowded ? "translateY(56px)"
    : isRight ? `rotate(${turns - 0.25}turn) translateX(-34px)` : `rotate(${turns + 0.25}turn) translateX(34px)`;
}

// drawBorders draws a line between neighbors on different sides of a partition.
function drawBorders(nodes) {
  const {center} = layoutOf(nodes.length), isApart = node => node.side > 0;
  $("borders").replaceChildren();
  nodes.forEach((node, i) => {
    if (isApart(node) === isApart(nodes[(i + 1) % nodes.length])) return;
    const end = around(center, center.y, (i + 0.5) / nodes.length);
    shape($("borders"), "line", {x1: center.x, y1: center.y, x2: end.x, y2: end.y});
  });
}

// tiles has the squares of each shard: one for each node on which it runs.
const tiles = [];

function addTile(index) {
  const g = shape($("shards"), "g");
  shape(g, "rect", {x: -7, y: -7, width: 14, height: 14, rx: 5});
  shape(g, "text").textContent = index;
  return g;
}

// drawShards puts each shard beside its node, always at the same angle. One that
// runs nowhere waits in the center.
function drawShards(shards, nodes) {
  const {center, orbit, tileScale} = layoutOf(nodes.length);
  shards.forEach((names, index) => {
    const owners = names || [null], own = tiles[index] ||= [];
    while (own.length > owners.length) own.pop().remove();
    owners.forEach((name, i) => {
      const tile = own[i] ||= addTile(index), at = nodes.findIndex(n => n.name === name);
      const home = name ? placeOf(at, nodes.length) : center;
      tile.style.transform = moveTo(around(home, orbit, index / shards.length), tileScale);
      tile.setAttribute("class", !name ? "nowhere" : owners.length > 1 ? "twice" : "once");
      tile.dataset.node = name || "";
    });
  });
}

// drawPacket lets a dot fly. It fades halfway if it cannot arrive. An ack waits
// for the dot of its ping.
function drawPacket(packet, nodes) {
  const [from, to] = [packet.from, packet.to].map(address => nodes.findIndex(n => n.address === address));
  if ($("packets").querySelectorAll("line").length >= maxFlights) return;
  if (from < 0 || to < 0 || nodes[from].status === "paused") return;
  const start = placeOf(from, nodes.length), end = placeOf(to, nodes.length);
  const lost = nodes[from].side !== nodes[to].side || !hasProcess(nodes[to]);
  const stop = lost ? {x: (start.x + end.x) / 2, y: (start.y + end.y) / 2} : end;
  const timing = {duration: flightTime, delay: packet.kind === "ack" ? flightTime : 0};
  const trail = shape($("packets"), "line", {class: packet.kind, x1: start.x, y1: start.y, x2: stop.x, y2: stop.y});
  trail.animate({opacity: [0, 0.35, 0]}, timing).onfinish = () => trail.remove();
  if (matchMedia("(prefers-reduced-motion)").matches) return;
  const dot = shape($("packets"), "circle", {class: packet.kind, r: 3.5});
  dot.animate({transform: [moveTo(start), moveTo(stop)], opacity: [1, lost ? 0 : 1]}, timing).onfinish = () => dot.remove();
}
