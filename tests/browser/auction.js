// Two bidders on two nodes, while the host of their auction is killed, and then ten tabs on the second node:
// node auction.js BROWSER URL URL PID_OF_HOST PID_OF_SECOND
// With PICTURES set to a folder, it leaves a picture of the page there.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { chromium } = require("playwright-core");

const [executablePath, first, second, pid, secondPid] = process.argv.slice(2);

// Opens the page, and records every list of bids that it shows, with the earliest bid first.
async function enter(browser, url, who) {
  const page = await browser.newPage({ viewport: { width: 800, height: 720 } });
  page.setDefaultTimeout(60_000);
  await page.goto(url);
  await page.getByText("Live", { exact: true }).waitFor();
  await page.getByText("No bids yet").waitFor();
  await page.fill("#who", who);
  await page.locator("#bids").evaluate((bids) => {
    window.shown = [];
    const record = () => window.shown.push([...bids.children].map((bid) => bid.textContent).toReversed());
    new MutationObserver(record).observe(bids, { childList: true });
  });
  return page;
}

// Submits the form once for each amount, without waiting for the answers.
const bid = (page, ...amounts) =>
  page.evaluate((all) => {
    for (const amount of all) {
      document.querySelector("#amount").value = amount;
      document.querySelector("#bid").requestSubmit();
    }
  }, amounts);

async function inspect() {
  const response = await fetch(`${first}market/auction/@inspect`, { method: "POST", body: '[{"key": "lamp"}]' });
  return (await response.json())[1];
}

async function auction(browser) {
  const [ada, ben] = await Promise.all([enter(browser, first, "<b>ada</b>"), enter(browser, second, "ben")]);
  await bid(ada, 10);
  await ben.getByText("Going to <b>ada</b> for 10").waitFor();
  await bid(ben, 10);
  await ben.getByText("Bid more than 10.").waitFor();

  // both bid the same amounts, so half of the bids are refused, and some are under way when the host dies
  const amounts = Array.from({ length: 20 }, (_, index) => 11 + index);
  await Promise.all([bid(ada, ...amounts), bid(ben, ...amounts)]);
  process.kill(Number(pid), "SIGKILL");
  await Promise.all([bid(ada, 100), bid(ben, 100)]);

  await Promise.all([ada, ben].flatMap((page) => [page.getByText("Sold to").waitFor(), page.waitForSelector("#sales li")]));
  // the auction could close again for as long as a message that is due waits in its row
  let row;
  const end = Date.now() + 60_000;
  do {
    assert(Date.now() < end, JSON.stringify(row));
    row = await inspect();
  } while (row.messages.some(({ delayedUntil }) => delayedUntil < row.now + 60_000));

  const committed = row.state.bids.map(({ who, amount }) => `${who} for ${amount}`);
  for (const page of [ada, ben]) {
    assert.equal(await page.textContent("#standing"), `Sold to ${committed.at(-1)}`);
    assert.deepEqual(await page.locator("#sales li").allTextContents(), [`lamp to ${committed.at(-1)}`]);
    const shown = await page.evaluate(() => window.shown);
    shown.forEach((bids, index) => {
      assert.deepEqual(bids, committed.slice(0, bids.length));
      assert(bids.length >= (shown[index - 1]?.length ?? 0), "the page has gone back");
    });
    assert.deepEqual(shown.at(-1), committed);
  }
  if (process.env.PICTURES) await ada.screenshot({ path: `${process.env.PICTURES}/auction.png` });
}

// Ten tabs of one browser show eight lots, of which some have a watch and some have none.
async function tabs(browser) {
  const context = await browser.newContext({ viewport: { width: 200, height: 100 } });
  context.setDefaultTimeout(60_000);
  const pages = [];
  for (let index = 0; index < 10; index++) {
    pages.push(await context.newPage());
    await pages[index].goto(`${second}?lot=lot${index % 8}`);
  }
  const allShow = (text) => Promise.all(pages.map((page, index) => page.getByText(text(index)).first().waitFor()));
  await allShow(() => /^Live$/);
  for (const [index, page] of pages.slice(0, 8).entries()) {
    await page.fill("#who", "cy");
    await bid(page, 1 + index);
  }
  await allShow((index) => `Sold to cy for ${1 + (index % 8)}`);
  await allShow(() => "lot7 to cy for 8");
  if (process.platform === "win32") return;
  process.kill(Number(secondPid), "SIGSTOP");
  await allShow(() => "may be out of date");
  process.kill(Number(secondPid), "SIGCONT");
  await allShow(() => /^Live$/);
}

// A proxy breaks both streams of a page, and answers their next requests with 502.
async function badGateway(browser) {
  const failing = new Set();
  const proxy = http.createServer((request, response) => {
    const url = new URL(request.url, first);
    if (failing.delete(url.pathname)) return void response.writeHead(502).end();
    const onward = http.request(url, { method: request.method, headers: request.headers }, (answer) => {
      answer.pipe(response.writeHead(answer.statusCode, answer.headers));
    });
    onward.on("error", () => response.destroy());
    response.on("close", () => onward.destroy());
    request.pipe(onward);
  });
  await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
  const page = await enter(browser, `http://127.0.0.1:${proxy.address().port}/?lot=vase`, "di");
  failing.add("/market/topics/subscribe").add("/market/auction/summary/watch");
  proxy.closeAllConnections();
  await page.getByText("may be out of date").waitFor();
  await page.getByText("Live", { exact: true }).waitFor();
  assert.equal(failing.size, 0);
  await bid(page, 7);
  await page.getByText("vase to di for 7").waitFor();
  await page.getByText("Sold to di for 7").waitFor();
}

async function run(browser) {
  await auction(browser);
  await badGateway(browser);
  await tabs(browser);
}

chromium.launch({ executablePath }).then((browser) => run(browser).finally(() => browser.close()));
