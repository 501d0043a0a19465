using System.Net;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Web;

/// <summary>The page of a store, as an HTTP client sees it. <see cref="PageBrowserTests"/> uses a browser.</summary>
[Category("Threads")]
internal sealed class StorePageTests() : FreshStores(1)
{
    private const string Row = "store?table=notes&key=a";

    private static readonly RaftTable<string> Notes = new("notes");

    private static readonly Dictionary<string, Action<WebApplication>> Rules = new()
    {
        ["none"] = app => app.MapRaftStore("/store"),
        ["policy"] = app => app.MapRaftStore("/store").RequireAuthorization(StoreSite.Operators),
        ["anonymous"] = app => app.MapRaftStore("/store").AllowAnonymous(),
        ["group's policy"] = app => app.MapGroup("").RequireAuthorization(StoreSite.Operators).MapRaftStore("/store"),
        ["anonymous group"] = app =>
            app.MapGroup("").AllowAnonymous().MapRaftStore("/store").RequireAuthorization(StoreSite.Operators),
    };

    [SetUp]
    public Task AddRowAsync() => Store.RunAsync(tx => tx.Set(Notes, "a", "original"));

    /// <summary>The fallback policy admits everybody who has logged in.</summary>
    [TestCase("none", "")]
    [TestCase("policy", "ann")]
    [TestCase("anonymous", "nobody bob ann")]
    [TestCase("group's policy", "ann")]
    [TestCase("anonymous group", "")]
    public async Task ThePage_IsSeenOnlyByThoseWhomTheProgramHasNamed(string rule, string admitted)
    {
        await using StoreSite site = await StoreSite.StartAsync(Store, Rules[rule], services => services
            .AddAuthorizationBuilder()
            .SetFallbackPolicy(new AuthorizationPolicyBuilder().RequireAuthenticatedUser().Build()));

        List<string> readers = [];
        foreach (string user in (string[])["nobody", "bob", "ann"])
        {
            if (user != "nobody")
                await site.LogInAsync(user);

            using HttpResponseMessage response = await site.Client.GetAsync(Row);
            if ((await response.Content.ReadAsStringAsync()).Contains("original", StringComparison.Ordinal))
                readers.Add(user);
            else
                Assert.That((int)response.StatusCode, Is.AnyOf(302, 403));
        }

        Assert.That(string.Join(' ', readers), Is.EqualTo(admitted));
    }

    [TestCase("same-origin", null, true)]
    [TestCase("same-origin", "https://behind-a-proxy.example", true)]
    [TestCase(null, "own", true)]
    [TestCase("cross-site", "https://other.example", false)]
    [TestCase("same-site", "own", false)]
    [TestCase("none", null, false)]
    [TestCase(null, "https://other.example", false)]
    [TestCase(null, "null", false)]
    [TestCase(null, null, false)]
    public async Task AWrite_MustComeFromThePagesOwnOrigin(string? fetchSite, string? origin, bool isAccepted)
    {
        await using StoreSite site = await StartAsync(allowWrites: true);
        site.Client.DefaultRequestHeaders.Clear();
        if (fetchSite is not null)
            site.Client.DefaultRequestHeaders.Add("Sec-Fetch-Site", fetchSite);

        if (origin is not null)
            site.Client.DefaultRequestHeaders.Add("Origin", origin == "own" ? site.Origin : origin);

        Assert.That((await SaveAsync(site, "\"second\"")).Status, Is.EqualTo(isAccepted ? 303 : 403));
        Assert.That(await ValueAsync(), Is.EqualTo(isAccepted ? "second" : "original"));
        Assert.That(site.Log.Lines.Count(line => line.Contains("User ann has changed", StringComparison.Ordinal)),
            Is.EqualTo(isAccepted ? 1 : 0));
    }

    [Test]
    public async Task ThePage_IsReadOnlyByDefault()
    {
        await using StoreSite site = await StoreSite.StartAsync(Store, Rules["anonymous"]);
        site.Client.DefaultRequestHeaders.Add("Sec-Fetch-Site", "same-origin");

        Assert.That(await site.Client.GetStringAsync(Row), Does.Contain("original").And.Not.Contain("<form"));
        Assert.That((await SaveAsync(site, "\"second\"")).Status, Is.EqualTo(405));
        Assert.That(await ValueAsync(), Is.EqualTo("original"));
    }

    [Test]
    public async Task ARefusedEdit_WritesNothing_AndKeepsTheText()
    {
        await using StoreSite site = await StartAsync(allowWrites: true);

        (int status, string page) = await SaveAsync(site, "[\"unfit\"]");
        Assert.That(status, Is.EqualTo(422), page);
        Assert.That(page, Does.Contain("unfit&quot;]</textarea>"));

        (status, page) = await PostAsync(site, Row, ("action", "save"), ("json", "\"late\""), ("version", "77"));
        Assert.That(status, Is.EqualTo(409), page);
        Assert.That(page, Does.Contain("late&quot;"));

        Assert.That((await PostAsync(site, Row, ("action", "remove"), ("version", "77"))).Status, Is.EqualTo(409));
        Assert.That((await PostAsync(site, Row, ("action", "remove"))).Status, Is.EqualTo(400));
        Assert.That((await PostAsync(site, Row, ("action", "drop"), ("version", "1"))).Status, Is.EqualTo(400));
        Assert.That(await ValueAsync(), Is.EqualTo("original"));
    }

    [Test]
    public async Task TheEditor_SaysIfTheNodeDoesNotKnowTheTablesType()
    {
        await Store.RunAsync(tx => tx.TrySetRow("unused", "a", "1", version: 0));
        await using StoreSite site = await StartAsync(allowWrites: true);

        Assert.That(await site.Client.GetStringAsync("store?table=unused&key=a"), Does.Contain("cannot check"));
        Assert.That(await site.Client.GetStringAsync(Row), Does.Contain("<textarea").And.Not.Contain("cannot check"));
    }

    [Test]
    public async Task NamesKeysAndValues_StayText()
    {
        const string markup = "\"'></textarea><b>&";
        await Store.RunAsync(tx => tx.Set(new RaftTable<string>(markup), markup, markup));
        await using StoreSite site = await StartAsync(allowWrites: true);
        string text = Uri.EscapeDataString(markup);

        foreach (string query in (string[])["", $"?table={text}&prefix={text}", $"?table={text}&key={text}"])
        {
            using HttpResponseMessage response = await site.Client.GetAsync($"store{query}");
            Assert.That(await response.Content.ReadAsStringAsync(), Does.Contain("&lt;b&gt;").And.Not.Contain("<b>"));
            Assert.That(response.Headers.GetValues("Content-Security-Policy").Single(),
                Does.StartWith("default-src 'none'").And.Contain("frame-ancestors 'none'").And.Not.Contain("unsafe"));
            Assert.That(response.Headers.CacheControl!.NoStore);
        }
    }

    /// <summary>The long keys fit in no URL, and have a surrogate pair where their links cut them.</summary>
    [Test]
    public async Task TheLinks_LeadToEveryRowOfAPrefixOnce([Values(1, 255, 5000)] int length)
    {
        string stem = $"p{new string('語', length - 1)}".Insert(Math.Min(length, 255), "\U0001F952\n\0+&");
        await Store.RunAsync(tx =>
        {
            for (int number = 0; number < 110; number++)
                tx.Set(Notes, $"{stem}{number:000}", $"value{number:000}");

            tx.Set(Notes, "q", "value999");
        });
        await using StoreSite site = await StartAsync(allowWrites: false);

        List<string> pages = [await site.Client.GetStringAsync("store?table=notes&prefix=p")];
        while (pages.Count < 5 && LinksIn(pages[^1], "More").SingleOrDefault() is { } link)
            pages.Add(await site.Client.GetStringAsync($"store{link}"));

        Assert.That(pages, Has.Count.EqualTo(3));
        Assert.That(Regex.Matches(string.Concat(pages), @"value\d+").Select(match => match.Value),
            Is.EqualTo(Enumerable.Range(0, 110).Select(number => $"value{number:000}")));
        Assert.That(await site.Client.GetStringAsync($"store{LinksIn(pages[1], "p").Last()}"),
            Does.Contain("value099"));
    }

    [Test]
    public async Task ManyTables_ArePaged()
    {
        await Store.RunAsync(tx =>
        {
            for (int number = 0; number < 120; number++)
                tx.Set(new RaftTable<int>($"t{number:000}"), "a", 0);
        });
        await using StoreSite site = await StartAsync(allowWrites: false);

        string first = await site.Client.GetStringAsync("store");
        string second = await site.Client.GetStringAsync($"store{LinksIn(first, "More").Single()}");

        Assert.That((LinksIn(first, "t").Count(), LinksIn(second, "t").Count()), Is.EqualTo((99, 21)));
    }

    [Test]
    public async Task ALargeValue_IsCutShort_AndHasNoEditor()
    {
        await Store.RunAsync(tx => tx.Set(Notes, "a", new string('x', 300_000)));
        await using StoreSite site = await StartAsync(allowWrites: true);

        Assert.That(await site.Client.GetStringAsync("store?table=notes"),
            Does.Contain("xx…").And.Length.LessThan(4000));
        Assert.That(await site.Client.GetStringAsync(Row),
            Does.Contain("too large").And.Not.Contain("<textarea").And.Length.LessThan(20_000));
    }

    [Test]
    public async Task TheKeyRing_IsNotShown()
    {
        await using StoreSite site = await StartAsync(allowWrites: true);

        using HttpResponseMessage response = await site.Client.GetAsync("store?table=aspnetcore%00keys");

        Assert.That(Store.Engine.Snapshot.Items.Select(item => item.Table), Does.Contain("aspnetcore\0keys"));
        Assert.That(response.StatusCode, Is.EqualTo(HttpStatusCode.BadRequest));
        Assert.That(await site.Client.GetStringAsync("store"), Does.Not.Contain("aspnetcore"));
    }

    [Test]
    public async Task ANamedStore_HasItsOwnPage_WhichShowsWhyANodeCannotRead()
    {
        RaftStore other = null!;
        await using RaftTestCluster<long> cluster = await RaftTestCluster.StartAsync(1, _ => other = new RaftStore());
        await other.RunAsync(tx => tx.Set(Notes, "a", "other"));
        await using StoreSite site = await StoreSite.StartAsync(
            Store, app => app.MapRaftStore("/store", "eu").AllowAnonymous(),
            services => services.AddKeyedSingleton("eu", other));
        Assert.That(await site.Client.GetStringAsync(Row), Does.Contain("other&quot;"));
        Assert.That(() => site.App.MapRaftStore("/us", "us"),
            Throws.InvalidOperationException.With.Message.Contains("'us'"));

        await cluster.StopAsync(0);
        using HttpResponseMessage response = await site.Client.GetAsync("store");

        Assert.That(response.StatusCode, Is.EqualTo(HttpStatusCode.ServiceUnavailable));
        Assert.That(await response.Content.ReadAsStringAsync(), Does.Contain("Members").And.Contain("role=\"alert\""));
    }

    private static IEnumerable<string> LinksIn(string page, string beginning) =>
        Regex.Matches(page, $"<a href=\"([^\"]*)\"[^>]*>{beginning}")
            .Select(link => WebUtility.HtmlDecode(link.Groups[1].Value));

    private static async Task<(int Status, string Page)> PostAsync(
        StoreSite site, string path, params (string Name, string Value)[] fields)
    {
        using FormUrlEncodedContent form = new(fields.ToDictionary());
        using HttpResponseMessage response = await site.Client.PostAsync(path, form);
        return ((int)response.StatusCode, await response.Content.ReadAsStringAsync());
    }

    private async Task<(int Status, string Page)> SaveAsync(StoreSite site, string json)
    {
        long version = await Store.ReadAsync(tx => tx.GetVersion(Notes, "a"));
        return await PostAsync(site, Row, ("action", "save"), ("json", json), ("version", $"{version}"));
    }

    private Task<string?> ValueAsync() => Store.ReadAsync(tx => tx.GetValueOrDefault(Notes, "a"));

    private async Task<StoreSite> StartAsync(bool allowWrites)
    {
        StoreSite site = await StoreSite.StartAsync(Store, app =>
            app.MapRaftStore("/store", allowWrites: allowWrites).RequireAuthorization(StoreSite.Operators));
        await site.LogInAsync("ann");
        site.Client.DefaultRequestHeaders.Add("Sec-Fetch-Site", "same-origin");
        return site;
    }
}
