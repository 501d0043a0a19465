// The scenarios of BrowserTests: browser.js SCENARIO BROWSER URL PID PID PID. The first node serves the page.

const assert = require("node:assert/strict");
const { chromium } = require("playwright-core");

const [scenario, executablePath, url, ...pids] = process.argv.slice(2);

const kill = node => process.kill(Number(pids[node - 1]), "SIGKILL");
const sees = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const card = node => `#members [data-key="${node}"]`;

/** Lets a function change each report on its way to the page. */
function editReports(page, edit) {
  return page.route("**/report", async route => {
    const json = await (await route.fetch()).json();
    edit(json);
    await route.fulfill({ json });
  });
}

/** The lowest contrast, as WCAG defines it, among the texts of a card. */
function contrastOf(shown) {
  const channels = colour => colour.match(/[\d.]+/g).slice(0, 3).map(value => value / 255);
  const luminance = rgb => rgb.map(value => value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4)
    .reduce((sum, value, i) => sum + value * [0.2126, 0.7152, 0.0722][i], 0.05);
  const opacityOf = one => one ? getComputedStyle(one).opacity * opacityOf(one.parentElement) : 1;
  const ground = channels(getComputedStyle(shown).backgroundColor);
  return Math.min(...[...shown.querySelectorAll("h3, p, dt, dd, small, .tag")].map(text => {
    const opacity = opacityOf(text);
    const ink = channels(getComputedStyle(text).color).map((value, i) => value * opacity + ground[i] * (1 - opacity));
    const ratio = luminance(ink) / luminance(ground);
    return Math.max(ratio, 1 / ratio);
  }));
}

const scenarios = {
  async slowCommand(page) {
    await sees(page, "#slow code", /^SET$/);
    assert.equal(await page.title(), "The cluster is healthy – Redis on Raft");
    assert.doesNotMatch(await page.content(), /img src=x/);
    assert.deepEqual(await page.locator("#members h3").allTextContents(), ["Node 1", "Node 2", "Node 3"]);
    await sees(page, "#summary", "no backup yet");
  },

  async focusAndSelection(page) {
    await page.keyboard.press("Tab");
    const address = page.locator(`${card(3)} span.theirs`);
    await address.evaluate(text => getSelection().selectAllChildren(text));
    const state = () => page.evaluate(() => [document.activeElement.href, getSelection().toString()]);
    const before = await state();
    assert.deepEqual(before, [await page.locator(`${card(2)} a`).getAttribute("href"), await address.textContent()]);

    // Every card changes, and another one appears before them.
    await editReports(page, report => {
      report.members.forEach(member => member.latest.keys = 4711);
      report.members.unshift({ ...report.members[1], id: 9 });
    });
    await sees(page, card(3), "4,711");
    assert.deepEqual(await state(), before);

    await page.unrouteAll({ behavior: "wait" });
    await page.locator(card(9)).waitFor({ state: "detached" });
    assert.deepEqual(await state(), before);
  },

  async charts(page) {
    const idle = { requests: 0, median: 0, slow: 0 };
    const history = [...Array(12).fill(idle), { requests: 735, median: 900, slow: 4000 }, ...Array(6).fill(idle)];
    let peak = 735;
    await editReports(page, report => Object.assign(report,
      { history, now: { ...idle, requests: peak }, gap: { steps: 4, nodes: [2] } }));
    await sees(page, "#charts small", "incomplete: it lacks the figures of node 2");
    assert.ok((await page.locator("#charts .gap").first().boundingBox()).width > 20);

    const latency = page.locator("#charts .field").nth(1);
    const drawn = await latency.screenshot();
    await page.evaluate(() => document.styleSheets[0].insertRule(".dots { display: none; }"));
    assert.ok(!drawn.equals(await latency.screenshot()), "a lone point is visible");

    const field = page.locator("#charts .field").first();
    const { width } = await field.boundingBox();
    await field.hover({ position: { x: width - 1, y: 20 } });
    await sees(page, "#charts .read", "735");
    peak = 4711;
    await sees(page, "#charts .read", "4,711");
    assert.equal(await field.locator(".mark").count(), 1);
  },

  async deadNodes(page) {
    kill(3);
    await sees(page, `${card(3)}.gone`, "does not answer; last seen");
    for (const colorScheme of ["light", "dark"]) {
      await page.emulateMedia({ colorScheme });
      const contrast = await page.locator(card(3)).evaluate(contrastOf);
      assert.ok(contrast >= 4.5, `the contrast is ${contrast} in the ${colorScheme} scheme`);
    }

    kill(2);
    await sees(page, "#headline", "The majority is lost");
    await page.getByRole("link", { name: "How to recover" }).click();
    await sees(page, "#recovery li", "redis-raft-server recover");

    kill(1);
    await sees(page, "#headline", "This node does not answer");
    await sees(page, `${card(1)}.gone`, "unreachable");
    assert.doesNotMatch(await page.locator("#members").innerText(), /up to date|leader/);
    assert.doesNotMatch(await page.locator("#charts").innerText(), /now/);
  },
};

(async () => {
  const browser = await chromium.launch({ executablePath });
  try {
    const page = await browser.newPage();
    const errors = [];
    page.on("pageerror", error => errors.push(error));
    page.setDefaultTimeout(60_000);
    await page.goto(url);
    await sees(page, "#headline", "The cluster is healthy");
    await scenarios[scenario](page);
    await page.unrouteAll({ behavior: "ignoreErrors" });
    assert.deepEqual(errors, []);
  } finally {
    await browser.close();
  }
})();
