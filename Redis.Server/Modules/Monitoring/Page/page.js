// Renders /report, and polls it while the page is visible. Data is only ever inserted as text nodes, never as markup.

import { chart, count, element, micros } from "./charts.js";

const pollInterval = 2000;
const requestTimeout = 5000;
const minSteps = 20;
const slots = 16384;
const noteStyles = { critical: "bad", info: "quiet" };

const byId = id => document.getElementById(id);
const shown = new Map();
let latest = null;
let receivedAt = Date.now();
let timer = 0;

function bytes(number) {
  const power = number < 1 ? 0 : Math.min(4, Math.floor(Math.log2(number) / 10));
  const scaled = number / 1024 ** power;
  return `${scaled.toFixed(power > 0 && scaled < 10 ? 1 : 0)} ${["B", "KB", "MB", "GB", "TB"][power]}`;
}

function duration(seconds) {
  const [length, unit] = [[86400, "d"], [3600, "h"], [60, "min"]].find(([length]) => seconds >= length) ?? [1, "s"];
  return `${Math.floor(seconds / length)} ${unit}`;
}

/** Redraws a section only if its data has changed, which preserves the user's text selection. */
function show(id, data, draw) {
  const text = JSON.stringify(data);
  if (shown.get(id) === text)
    return;
  shown.set(id, text);
  byId(id).replaceChildren(...draw(data));
}

function meter(name, text, share) {
  const bar = element("div", share > 0.9 ? "high" : "");
  bar.style.width = `${100 * Math.min(1, Math.max(0, share))}%`;
  return [element("dt", "", name), element("dd", "", text), element("div", "meter", bar)];
}

/** A link to a member's own page; null if it has none or is unreachable. */
function pageOf(member) {
  if (member.trouble || !member.latest?.pagePort)
    return null;
  const host = member.address.slice(0, member.address.lastIndexOf(":"));
  const link = element("a", "theirs", "its page");
  link.href = `http://${host.includes(":") ? `[${host}]` : host}:${member.latest.pagePort}/`;
  return link;
}

/** A member's status text and its CSS class. */
function stateOf(member, leader) {
  if (member.trouble)
    return [member.trouble + (member.latest ? `; last seen ${duration(member.age)} ago` : ""), "bad"];
  const { health, held } = member.latest;
  if (held)
    return [`held at entry ${held.index}`, "bad"];
  if (health.endsWith(" ready")) {
    const lag = member.lag;
    if (member.id === leader || !lag || (lag.lagSeconds !== null && lag.lagSeconds < 1))
      return ["up to date", "good"];
    return [`${count(lag.lagEntries)} entries behind${lag.lagSeconds === null ? "" : `, or ${duration(lag.lagSeconds)}`}`,
      "warn"];
  }
  const words = { uninitialized: "not in a cluster", joining: "joining the cluster", loading: "loading data",
    electing: "electing a leader", disconnected: "cannot reach the leader", behind: "catching up",
    removed: "was removed from its cluster" };
  return [words[health.split(" ").at(-1)] ?? health, "warn"];
}

function figures(node) {
  const used = node.log + node.snapshot;
  const memory = node.memoryLimit > 0
    ? meter("Data in memory", `${bytes(node.memory)} of ${bytes(node.memoryLimit)}`, node.memory / node.memoryLimit)
    : meter("Data in memory", `${bytes(node.memory)}, no limit`, node.memory / node.machineMemory);
  return element("dl", "figures", ...memory,
    ...meter("Process", `${bytes(node.processMemory)} of ${bytes(node.machineMemory)}`,
      node.processMemory / node.machineMemory),
    ...(node.diskFree < 0 ? [] : meter("Disk", `${bytes(used)}, ${bytes(node.diskFree)} free`,
      used / (used + node.diskFree))),
    element("dt", "", "Keys"), element("dd", "", count(node.keys)),
    element("dt", "", "Clients"), element("dd", "", count(node.clients)));
}

/** The text of a member's badge and its CSS class. */
function badgeOf(member, leader) {
  if (member.isUnreachable)
    return ["unreachable", "bad"];
  if (member.id === leader)
    return ["leader", "good"];
  return [member.role === "voter" ? "follower" : member.role, "quiet"];
}

function card({ member, leader, isAsked }) {
  const [state, style] = stateOf(member, leader);
  const [badge, badgeStyle] = badgeOf(member, leader);
  const where = element("small", "", element("span", "theirs", member.address));
  const page = isAsked ? null : pageOf(member);
  if (isAsked)
    where.append(" · this page");
  else if (page)
    where.append(" · ", page);
  return element("article", `card${member.trouble ? " gone" : ""}`,
    element("header", "", element("h3", "", `Node ${member.id}`),
      element("span", `tag ${badgeStyle}`, badge)),
    where, element("p", style, state), ...(member.latest ? [figures(member.latest),
      element("small", "", `release ${member.latest.release}, up for ${duration(member.latest.uptime)}`)] : []));
}

function groupLines(groups) {
  const colour = i => `hue${i % 6}`;
  const bar = element("div", "slots", ...groups.flatMap((group, i) => group.slots.map(range => {
    const part = element("div", colour(i));
    part.style.left = `${100 * range.first / slots}%`;
    part.style.width = `${100 * (range.last - range.first + 1) / slots}%`;
    return part;
  })));
  const rangeText = range => range.first === range.last ? `${range.first}` : `${range.first}–${range.last}`;
  return [element("div", "card", bar, ...groups.map((group, i) => {
    const sum = ranges => ranges.reduce((total, range) => total + range.last - range.first + 1, 0);
    const moving = sum(group.slots.filter(range => range.moves));
    const ranges = group.slots.slice(0, 6).map(rangeText).join(", ") + (group.slots.length > 6 ? ", …" : "");
    return element("div", "group", element("span", `key ${colour(i)}`), element("div", "",
      `${count(sum(group.slots))} slots${ranges ? `: ${ranges}` : ""}${moving ? `; ${count(moving)} are moving` : ""}`,
      element("small", "theirs", `${group.isOwn ? "this group" : "group"} ${group.id}, ${group.nodes.join(", ")}`)));
  }))];
}

function slowTable(slow) {
  if (slow.length === 0)
    return [element("p", "quiet", "None. Commands that run for longer than slowlog-log-slower-than are listed here.")];
  const row = (cell, ...texts) => element("tr", "", ...texts.map(([text, kind]) => element(cell, kind, text)));
  return [element("div", "card", element("table", "",
    element("thead", "", row("th", ["Ago", "number"], ["Took", "number"], ["Command", "most"], ["Node", "number"])),
    element("tbody", "", ...slow.map(({ ago, took, name, node }) => row("td", [ago, "number"], [took, "number"],
      [element("code", "", name.replace("|", " ").toUpperCase())], [`${node}`, "number"])))))];
}

/** Whether the mouse is over a chart, which is then not redrawn. */
function isChartHovered() {
  return matchMedia("(hover: hover)").matches && document.querySelector(".field:hover") !== null;
}

function chartsOf(history, stepLength) {
  const common = { steps: Math.max(minSteps, history.length), stepLength };
  return [
    chart("Requests per second", [{ name: "", values: history.map(step => step.requests) }],
      { ...common, write: count, isLogarithmic: false }),
    chart("Reply latency", [{ name: "p50", values: history.map(step => step.median) },
      { name: "p99", values: history.map(step => step.slow) }],
    { ...common, write: micros, isLogarithmic: true })];
}

function drawHeadline(text, style) {
  byId("headline").textContent = text;
  byId("headline").className = style;
  document.title = `${text} – Redis on Raft`;
}

function draw(report) {
  const { members, leader, now } = report;
  const warnings = report.warnings.filter(warning => warning.severity !== "info");
  const severe = warnings.some(warning => warning.severity === "critical");
  const gone = members.filter(member => member.trouble).length;
  const headline = report.cluster === "" ? "This node is not in a cluster"
    : leader === 0 ? "The cluster has no leader"
    : warnings.length > 0 ? `${warnings.length === 1 ? "One problem needs" : `${warnings.length} problems need`} attention`
    : gone > 0 ? `${gone === 1 ? "One node does" : `${gone} nodes do`} not answer` : "The cluster is healthy";
  drawHeadline(headline, severe || leader === 0 ? "bad" : warnings.length + gone > 0 ? "warn" : "good");
  const backup = report.cluster === "" ? ""
    : report.lastBackupAge === null ? "no backup yet" : `last backup ${duration(report.lastBackupAge)} ago`;
  byId("summary").textContent = [`${members.length === 1 ? "1 node" : `${members.length} nodes`}`,
    leader ? `leader: node ${leader}` : "", `${count(now.requests)} requests per second`, backup]
    .filter(Boolean).join(" · ");

  show("attention", report.warnings, () => report.warnings.map(warning =>
    element("div", `note ${noteStyles[warning.severity] ?? "warn"}`,
      element("span", "theirs", warning.summary), element("span", "", warning.action))));
  show("members", members.map(member => ({ member, leader, isAsked: member.id === report.asked })),
    all => all.map(card));
  const history = [...report.history, now];
  if (!isChartHovered())
    show("charts", history, () => chartsOf(history, report.stepLength));
  show("groups", report.groups, groupLines);
  show("slow", report.slow.map(({ ago, command, node }) =>
    ({ ago: duration(ago), took: micros(command.microseconds), name: command.name, node })), slowTable);
  document.querySelector("main").hidden = false;
}

/** Shows that this node is not responding, with links to the other nodes' pages. */
function drawUnreachable() {
  const links = (latest?.members ?? []).filter(member => member.id !== latest.asked)
    .map(member => [member, pageOf(member)]).filter(([, link]) => link);
  for (const [member, link] of links)
    link.textContent = `node ${member.id}`;
  drawHeadline("This node does not answer", "bad");
  byId("silence").replaceChildren(latest
    ? `The data shown is from ${duration((Date.now() - receivedAt) / 1000)} ago. ` : "No data has arrived yet. ",
    ...(links.length > 0 ? ["Other nodes serve the same page: ", ...links.flatMap(([, link], i) => i ? [", ", link] : [link])]
      : []));
  byId("silence").hidden = false;
}

/** Fetches the report; returns null if the node does not respond. */
async function fetchReport() {
  try {
    const answer = await fetch("report", { signal: AbortSignal.timeout(requestTimeout) });
    return answer.ok ? await answer.json() : null;
  } catch {
    return null;
  }
}

async function poll() {
  clearTimeout(timer);
  const report = await fetchReport();
  if (!document.hidden)
    timer = setTimeout(poll, pollInterval);
  if (report === null) {
    drawUnreachable();
    return;
  }
  latest = report;
  receivedAt = Date.now();
  byId("silence").hidden = true;
  draw(report);
}

document.addEventListener("visibilitychange", () => {
  if (!document.hidden)
    poll();
});
poll();
