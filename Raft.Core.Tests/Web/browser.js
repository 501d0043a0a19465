// The steps of PageBrowserTests: browser.js BROWSER APP OTHER_SITE. SCREENSHOTS may name a folder for pictures.

const assert = require("node:assert/strict");
const { chromium } = require("playwright-core");

const [executablePath, app, otherSite] = process.argv.slice(2);
const markup = "<img src=x onerror=alert(1)>";

const sees = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const follow = (page, name) => page.getByRole("link", { name, exact: true }).click();
const press = (page, name) => Promise.all([page.waitForEvent("load"), page.getByRole("button", { name }).first().click()]);

/** The view has its style and no element of the data, and needs no sideways scrolling on a desktop or a phone. */
async function inspect(page, name) {
  assert.equal(await page.locator("img, script").count(), 0);
  assert.notEqual(await page.locator("body").evaluate(body => getComputedStyle(body).maxWidth), "none");
  for (const [width, colorScheme] of [[360, "dark"], [1100, "light"]]) {
    await page.setViewportSize({ width, height: 760 });
    await page.emulateMedia({ colorScheme });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} at ${width}`);
    if (process.env.SCREENSHOTS)
      await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}.png`, caret: "initial" });
  }
}

async function overview(page) {
  const deadline = Date.now() + 60_000;
  do
    await page.goto(`${app}/store`);
  while (!await page.getByRole("cell", { name: "orders" }).count() && Date.now() < deadline);

  await sees(page, "tr", /counters\s*orders/);
  await sees(page, "tr", "leader");
  await sees(page, "tr", /users\s*email\s*filled\s*61/);
  await inspect(page, "overview");
}

async function rows(page) {
  await follow(page, "users");
  await sees(page, "td", markup);
  await inspect(page, "rows");
  await follow(page, "More rows");
  await sees(page, "td", "user-059");
  await page.getByLabel("Keys that begin with").fill("<img");
  await press(page, "Find");
  await follow(page, markup);
  assert.equal(JSON.parse(await page.getByLabel("Value").inputValue()).Name, `</textarea>${markup}`);
  await inspect(page, "row");
  await page.getByRole("checkbox").check();
  await press(page, "Remove");
  await sees(page, "p", "There is no such row");
}

async function edits(page, context) {
  const watcher = await context.newPage();
  await watcher.goto(`${app}/login/ann`);
  await watcher.evaluate(url => new EventSource(url)
    .addEventListener("set", event => document.title = JSON.parse(event.data).value.email), `${app}/events`);
  const stale = await context.newPage();
  for (const one of [page, stale])
    await one.goto(`${app}/store?table=users&key=user-007`);

  const value = JSON.parse(await page.getByLabel("Value").inputValue());
  await page.getByLabel("Value").fill(JSON.stringify({ ...value, Email: "user8@example.org" }, null, 2));
  await press(page, "Save");
  await sees(page, "[role=alert]", "user-008");
  await inspect(page, "refused");
  await page.getByLabel("Value").fill(JSON.stringify({ ...value, Name: "Zoë\n語", Email: "zoe@example.org" }, null, 2));
  await press(page, "Save");
  await sees(page, "h1", "user-007");
  await watcher.waitForFunction(() => document.title === "zoe@example.org");

  await press(stale, "Save");
  await sees(stale, "[role=alert]", "This has changed");
}

async function deadJobs(page) {
  await follow(page, "Store");
  await follow(page, "mails");
  await sees(page, "pre", `No mailbox for ${markup}`);
  await inspect(page, "jobs");
  await press(page, "Discard");
  await press(page, "Retry");
  await sees(page, "p", "There are none");
  await follow(page, "Store");
  await sees(page, "tr", /mails\s*1\s*0/);
}

async function formOfAnotherSite(page) {
  await page.goto(otherSite);
  await press(page, "Go");
  await sees(page, "[role=alert]", "Only this page's own forms");
}

(async () => {
  const browser = await chromium.launch({ executablePath });
  try {
    const context = await browser.newContext();
    context.setDefaultTimeout(30_000);
    const page = await context.newPage();
    const errors = [];
    page.on("dialog", dialog => errors.push(dialog.message()));
    page.on("console", message => /Content Security Policy/.test(message.text()) && errors.push(message.text()));
    await page.goto(`${app}/login/ann`);
    for (const step of [overview, rows, edits, deadJobs, formOfAnotherSite])
      await step(page, context);

    assert.deepEqual(errors, []);
  } finally {
    await browser.close();
  }
})();
