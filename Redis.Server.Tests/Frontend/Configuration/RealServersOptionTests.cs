using System.Text;
using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Frontend.Configuration;

/// <summary>Compares the whole option table with those of Redis 8.8 and Valkey 9.</summary>
[TestFixture]
internal sealed partial class RealServersOptionTests
{
    // RealRedis sets them, except the last two, whose defaults here describe the Raft log.
    private static readonly string[] Set =
        ["port", "bind", "dir", "logfile", "repl-backlog-size", "repl-diskless-sync-delay", "appendonly",
            "appendfsync"];

    // A probe of these would lock the test out.
    private static readonly string[] NotProbed = ["requirepass", "bind", "port", "tls-port", "rdma-bind"];

    [TestCase(RealRedis.Redis8)]
    [TestCase(RealRedis.Valkey)]
    [Category("Long")]
    public async Task EveryOption_AcceptsEveryValueThatTheServerLists(string program)
    {
        using RealRedis real = await RealRedis.StartAsync(program, ClientProfile.Plain);
        using TestClient client = await real.ConnectAsync();
        Dictionary<string, string> theirs = await OptionsAsync(client, ["*", .. WordsOfExecutable(program)]);
        Assert.That(theirs, Has.Count.GreaterThan(200));
        List<string> differences = [];
        foreach ((string name, string initial) in theirs)
        {
            if (new ServerOptions(ModuleList.All).Table.Find(name) is not { } option)
            {
                differences.Add($"{name} is unknown");
                continue;
            }

            if (program == RealRedis.Redis8 && !Set.Contains(name) && option.DefaultText != initial)
                differences.Add($"{name} is '{option.DefaultText}' by default, not '{initial}'");

            foreach (string value in
                (string[])[initial, .. NotProbed.Contains(name) ? [] : await ProbeAsync(client, name)])
            {
                if (option.Load(option.Has(OptionFlags.MultiWord) ? value.Split(' ') : [value]) is { } refusal)
                    differences.Add($"{name} '{value}': {refusal}");
            }
        }

        Assert.That(string.Join('\n', differences), Is.Empty);
    }

    [Test]
    [Category("Long")]
    public void TheShippedFileOfRedis_IsAccepted()
    {
        string server = Environment.GetEnvironmentVariable(RealRedis.Redis8) ?? "";
        string file = Path.Combine(Path.GetDirectoryName(Path.GetDirectoryName(server)) ?? "", "etc", "redis.conf");
        if (server.Length == 0 || !File.Exists(file))
            Assert.Ignore($"There is no etc/redis.conf beside {RealRedis.Redis8}.");

        ServerOptions options = new(ModuleList.All);
        ConfigurationErrors refusals = new();
        // Its dir is the packager's, and need not exist.
        DirectiveLoader.Load(options, new ConfigReader().ReadFile(file).Where(line => !line.Is("dir")), refusals);
        Assert.DoesNotThrow(refusals.ThrowIfAny);
    }

    [Test]
    public void ValkeysNames_SetTheSameOptions_AndKeepSecrets()
    {
        ServerOptions options = new(ModuleList.All);
        Assert.That(options.Table.Set([("primaryauth", "secret"), ("commandlog-execution-slower-than", "7")]), Is.Null);
        Assert.That(options.Table.Get(["masterauth", "slowlog-log-slower-than"]).Select(pair => pair.Value),
            Is.EquivalentTo(new[] { "secret", "7" }));
        Assert.That(options.Table.Get(["primaryauth"]), Is.EqualTo(new[] { ("primaryauth", "secret") }));
        Assert.That(options.Table.Get(["primaryauth"], withSecrets: false), Is.Empty);
    }

    [TestCase("backupdirname", "backupdir")]
    [TestCase("backup-sealed-ttl", "0")]
    [TestCase("hash-min-template-entries", "0")]
    [TestCase("hash-max-template-entries", "0")]
    [TestCase("hash-rdb-load-min-template-entries", "0")]
    [TestCase("hash-rdb-load-max-template-entries", "0")]
    [TestCase("hash-rdb-load-template-disassembly-threshold", "0")]
    [TestCase("off-cpu-tracking", "yes")]
    [TestCase("repl-compression", "no")]
    [TestCase("repl-throttling-enabled", "no")]
    public void AnOptionInTheStockFileOfANewerRelease_IsKnown_WithItsDefault(string name, string value) =>
        Assert.That(new ServerOptions(ModuleList.All).Table.Get([name]), Is.EqualTo([(name, value)]));

    [TestCase("tls-auth-clients-user", "CN", "give its user a password")]
    [TestCase("rdma-port", "6380", "over TCP")]
    public void OptionsThatCannotBeIgnored_AreRefusedWithAReason(string name, string value, string reason) =>
        Assert.That(new ServerOptions(ModuleList.All).Table.Set([(name, value)]), Does.Contain(reason));

    [Test]
    public void ARewrittenFile_KeepsAllEventClasses()
    {
        ServerOptions options = new(ModuleList.All);
        Assert.That(options.Table.Set([("notify-keyspace-events", "KEAnocS")]), Is.Null);
        Assert.That(ConfigRewrite.Rewrite("", options.Table), Does.Contain("AnocKES"));
    }

    /// <summary>
    /// Hidden options are listed only when asked for by name, so their names are read from the executable.
    /// </summary>
    private static IEnumerable<string> WordsOfExecutable(string program)
    {
        string path = InstalledProgram.Find(Environment.GetEnvironmentVariable(program) ?? program)!;
        return Encoding.Latin1.GetString(File.ReadAllBytes(path)).Split('\0')
            .Where(word => word.Length < 64 && OptionName().IsMatch(word)).Distinct();
    }

    private static async Task<Dictionary<string, string>> OptionsAsync(TestClient client, string[] patterns) =>
        (await client.CallAsync(["CONFIG", "GET", .. patterns])).Elements.Chunk(2)
            .ToDictionary(pair => pair[0].AsString, pair => pair[1].AsString);

    /// <summary>The choices or bounds listed in the server's error messages.</summary>
    private static async Task<string[]> ProbeAsync(TestClient client, string name)
    {
        string before = (await OptionsAsync(client, [name]))[name];
        string refusals = $"{await client.AskAsync("CONFIG", "SET", name, "no-such-value")}\n"
            + await client.AskAsync("CONFIG", "SET", name, "-99999999999");
        await client.AskAsync("CONFIG", "SET", name, before);
        return Choices().Match(refusals) is { Success: true } choices ? choices.Groups[1].Value.Split(", ")
            : Bounds().Match(refusals) is { Success: true } bounds ? [bounds.Groups[1].Value, bounds.Groups[2].Value]
            : refusals.Contains("'yes' or 'no'", StringComparison.Ordinal) ? ["yes", "no"]
            : [];
    }

    [GeneratedRegex(@"^[a-z][a-z0-9_]*(-[a-z0-9]+)+\z")]
    private static partial Regex OptionName();

    [GeneratedRegex("one of the following: (.*)")]
    private static partial Regex Choices();

    // Sizes are unsigned in Redis, and the upper bound that it reports for them is not a realistic value.
    [GeneratedRegex(@"between (-?\d+) and (\d{1,10}) inclusive|between (?<1>(?<2>-?\d+)) and \d+ inclusive")]
    private static partial Regex Bounds();
}
