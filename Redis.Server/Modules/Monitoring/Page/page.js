// Renders /report, and polls it while the page is visible. The node makes the verdicts, in ClusterVerdict.cs.
// Data is only ever inserted as text nodes, never as markup.

import { Chart, count, micros } from "./charts.js";
import { element, keyed, update } from "./elements.js";

const pollInterval = 2000;
const requestTimeout = 5000;
const minSteps = 20;
const slots = 16384;
const noteStyles = { critical: "bad", info: "quiet" };

const byId = id => document.getElementById(id);
const requests = new Chart("Requests per second", count, false);
const latency = new Chart("Reply latency", micros, true);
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

function show(id, ...children) {
  update(byId(id), children);
}

function meter(name, text, share) {
  const bar = element("div", share > 0.9 ? "high" : "");
  bar.style.width = `${100 * Math.min(1, Math.max(0, share))}%`;
  return [element("dt", "", name), element("dd", "", text), element("div", "meter", bar)];
}

/** A link to a member's own page; null if it has none or is unreachable. */
function pageOf(member) {
  if (member.isUnreachable || !member.latest?.pagePort)
    return null;
  const host = member.address.slice(0, member.address.lastIndexOf(":"));
  const link = element("a", "theirs", "its page");
  link.href = `http://${host.includes(":") ? `[${host}]` : host}:${member.latest.pagePort}/`;
  return link;
}

/** A member's status text and its CSS class. */
function stateOf({ state, isUnreachable, latest, age, lag }) {
  if (isUnreachable)
    return [state.text + (latest ? `; last seen ${duration(age)} ago` : ""), state.tone];
  const lags = state.tone !== "good" && lag?.lagEntries > 0;
  return [state.text + (lags ? `; ${count(lag.lagEntries)} entries behind` : ""), state.tone];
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
  return [member.role === "voter" ? "follower" : member.role || "starting", "quiet"];
}

/** The state and the badge of a member while this node does not answer, so that nothing is known about the others. */
function staleMarksOf(isAsked) {
  return isAsked
    ? [["does not answer", "bad"], ["unreachable", "bad"]]
    : [["has no current data here", "quiet"], ["unknown", "quiet"]];
}

function card(member, { leader, asked }, isStale) {
  const isAsked = member.id === asked;
  const [[state, style], [badge, badgeStyle]] =
    isStale ? staleMarksOf(isAsked) : [stateOf(member), badgeOf(member, leader)];
  const where = element("small", "", element("span", "theirs", member.address));
  const page = isAsked ? null : pageOf(member);
  if (isAsked)
    where.append(" · this page");
  else if (page)
    where.append(" · ", page);
  return keyed(member.id, element("article", `card${member.trouble || isStale ? " gone" : ""}`,
    element("header", "", element("h3", "", `Node ${member.id}`),
      element("span", `tag ${badgeStyle}`, badge)),
    where, element("p", style, state), ...(member.latest ? [figures(member.latest),
      element("small", "", `release ${member.latest.release}, up for ${duration(member.latest.uptime)}`)] : [])));
}

function note(warning, isMajorityLost) {
  const action = element("span", "", warning.action);
  if (isMajorityLost && warning.alert === "RedisRaftNoLeader") {
    const link = element("a", "", "How to recover");
    link.href = "#recover-from-a-lost-majority";
    action.append(" ", link);
  }
  return keyed(warning.alert, element("div", `note ${noteStyles[warning.severity] ?? "warn"}`,
    element("span", "theirs", warning.summary), action));
}

function groupLines(groups) {
  if (groups.length === 0)
    return [element("p", "quiet", "This node does not know them yet.")];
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
      ...(group.trouble ? [element("p", "bad", `Down: ${group.trouble}`)] : []),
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

/** @param end the time of the last values, in words */
function drawCharts({ history, now, stepLength, gap }, end) {
  const all = [...history, now];
  const reason = `The hatched part is incomplete: it lacks the figures of node ${gap.nodes.join(" and node ")}.`;
  const common = { steps: Math.max(minSteps, all.length), stepLength, gap: { steps: gap.steps, reason }, end };
  requests.show({ ...common, lines: [{ name: "", values: all.map(step => step.requests) }] });
  latency.show({ ...common, lines: [{ name: "p50", values: all.map(step => step.median) },
    { name: "p99", values: all.map(step => step.slow) }] });
}

function drawHeadline(text, style) {
  show("headline", text);
  byId("headline").className = style;
  document.title = `${text} – Redis on Raft`;
}

/** The line below the headline; empty while this node does not know its members. */
function summaryOf({ members, leader, now, lastBackupAge }) {
  if (members.some(member => member.role === ""))
    return "";
  return [members.length === 1 ? "1 node" : `${members.length} nodes`, leader ? `leader: node ${leader}` : "",
    `${count(now.requests)} requests per second`,
    lastBackupAge === null ? "no backup yet" : `last backup ${duration(lastBackupAge)} ago`]
    .filter(Boolean).join(" · ");
}

function draw(report) {
  drawHeadline(report.headline.text, report.headline.tone);
  show("summary", summaryOf(report));
  show("attention", ...report.warnings.map(warning => note(warning, report.isMajorityLost)));
  byId("recovery").hidden = !report.isMajorityLost;
  show("members", ...report.members.map(member => card(member, report, false)));
  drawCharts(report, "now");
  show("groups", ...groupLines(report.groups));
  show("slow", ...slowTable(report.slow.map(({ ago, command, node }) =>
    ({ ago: duration(ago), took: micros(command.microseconds), name: command.name, node }))));
  document.querySelector("main").hidden = false;
}

/** Shows that this node is not responding, with links to the other nodes' pages. */
function drawUnreachable() {
  drawHeadline("This node does not answer", "bad");
  show("summary");
  byId("silence").hidden = false;
  if (latest === null) {
    show("silence", "No data has arrived yet.");
    return;
  }

  const links = latest.members.filter(member => member.id !== latest.asked)
    .map(member => [member, pageOf(member)]).filter(([, link]) => link);
  for (const [member, link] of links)
    link.textContent = `node ${member.id}`;
  const ago = `${duration((Date.now() - receivedAt) / 1000)} ago`;
  show("silence", `The data shown is from ${ago}. `,
    ...links.flatMap(([, link], i) => [i ? ", " : "Other nodes serve the same page: ", link]));
  show("members", ...latest.members.map(member => card(member, latest, true)));
  drawCharts(latest, ago);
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
byId("charts").append(requests.card, latency.card);
poll();
