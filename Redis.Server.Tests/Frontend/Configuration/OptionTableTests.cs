using NUnit.Framework;
using Redis.Server.Engine.Values;
using Redis.Server.Engine.Store;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Frontend.Configuration;

internal sealed class OptionTableTests
{
    private ServerOptions _options = new(ModuleList.All);

    [SetUp]
    public void StartAfresh() => _options = new ServerOptions(ModuleList.All);

    [Test]
    public void Get_TakesSeveralNamesAndPatterns()
    {
        List<(string, string)> found = _options.Table.Get(["*listpack-entries", "PORT", "port", "h?"]);
        Assert.That(found, Is.EquivalentTo(new[]
        {
            ("PORT", "6379"), ("hash-max-listpack-entries", "512"), ("zset-max-listpack-entries", "128"), ("hz", "10"),
            ("set-max-listpack-entries", "128"),
        }));
    }

    [Test]
    public void Get_AnswersByBothNames()
    {
        Set("lua-time-limit", "7");
        Assert.That(_options.Table.Get(["lua-time-limit", "busy-reply-threshold"]),
            Is.EquivalentTo(new[] { ("busy-reply-threshold", "7"), ("lua-time-limit", "7") }));
    }

    [Test]
    public void Get_ShowsHiddenOptionsOnlyByName()
    {
        Assert.That(_options.Table.Get(["raft.snapshot-fail"]), Is.EqualTo(new[] { ("raft.snapshot-fail", "no") }));
        Assert.That(_options.Table.Get(["*"]).Select(p => p.Name), Has.None.EqualTo("raft.snapshot-fail"));
    }

    [Test]
    public void Set_ReachesTheTypedProperty()
    {
        Assert.That(Set("raft.election-timeout", "250", "maxmemory", "1gb", "loglevel", "DEBUG",
            "notify-keyspace-events", "KEA"), Is.Null);
        Assert.Multiple(() =>
        {
            Assert.That(_options.Raft.ElectionTimeout, Is.EqualTo(TimeSpan.FromMilliseconds(250)));
            Assert.That(_options.Data.MaxMemory, Is.EqualTo(1L << 30));
            Assert.That(_options.LogLevel, Is.EqualTo(LogVerbosity.Debug));
            Assert.That(_options.Data.NotifyKeyspaceEvents,
                Is.EqualTo(EventClass.All | EventClass.Keyspace | EventClass.Keyevent));
        });
    }

    [Test]
    public void Set_IsAllOrNothing()
    {
        string? error = Set("maxmemory", "1gb", "timeout", "5", "hz", "foo");
        Assert.That(error,
            Is.EqualTo("ERR CONFIG SET failed (possibly related to argument 'hz') - argument couldn't be parsed into an integer"));
        Assert.That((_options.Data.MaxMemory, _options.ClientTimeout), Is.EqualTo((0L, TimeSpan.Zero)));
    }

    [TestCase("foo", "1", "ERR Unknown option or number of arguments for CONFIG SET - 'foo'")]
    [TestCase("databases", "3",
        "ERR CONFIG SET failed (possibly related to argument 'databases') - can't set immutable config")]
    [TestCase("dir", "/tmp", "ERR CONFIG SET failed (possibly related to argument 'dir') - can't set protected config")]
    [TestCase("save", "3600",
        "ERR CONFIG SET failed (possibly related to argument 'save') - Invalid save parameters")]
    public void Set_RefusesWithRedisErrorTexts(string name, string value, string error) =>
        Assert.That(Set(name, value), Is.EqualTo(error));

    [Test]
    public void AnEvictionPolicy_TakesEffect_OnlyWithAConfiguredLimit()
    {
        HeapBudget.Apply(_options, new NodeHeap(1 << 30, IsLimited: true));
        Assert.That(Set("maxmemory-policy", "allkeys-lrm"), Is.Null);
        Assert.That(_options.Data.Evicts, Is.EqualTo(EvictionScope.None));
        Assert.That(Set("maxmemory", "1mb"), Is.Null);
        Assert.That(_options.Data.Evicts, Is.EqualTo(EvictionScope.AllKeys));
    }

    [Test]
    public void AppendFsync_FollowsTheLog()
    {
        Assert.That(Set("raft.log-fsync", "no"), Is.Null);
        Assert.That(_options.Table.Find("appendfsync")!.Text, Is.EqualTo("no"));
    }

    [Test]
    public void Set_RefusesTheSameNameTwice_ButAllowsItsAlias()
    {
        Assert.That(Set("hash-max-listpack-entries", "1", "HASH-MAX-LISTPACK-ENTRIES", "2"),
            Does.EndWith("duplicate parameter"));
        Assert.That(Set("hash-max-listpack-entries", "1", "hash-max-ziplist-entries", "2"), Is.Null); // as redis-server
        Assert.That(_options.Table.Get(["hash-max-listpack-entries"]),
            Is.EqualTo(new[] { ("hash-max-listpack-entries", "2") }));
    }

    [TestCase("raft.id", "5", "6")]
    [TestCase("raft.addr", "localhost:1", "localhost:2")]
    [TestCase("raft.log-filename", "other.db", "another.db")]
    public void Set_RefusesImmutableOptions_OnceTheNodeIsAMember(string name, string value, string other)
    {
        Assert.That(Set(name, value), Is.Null);
        _options.Table.IsMember = true;
        Assert.That(Set(name, value), Is.Null, "it is no change");
        Assert.That(Set(name, other), Is.EqualTo(
            $"ERR CONFIG SET failed (possibly related to argument '{name}') - Configuration change is not allowed after init/join for this parameter"));
    }

    [Test]
    public void Changed_NamesWhatChanged_AndNothingElse()
    {
        List<string> changed = [];
        _options.Table.Changed += o => changed.Add(o.Name);
        Set("timeout", "5", "maxclients", "10000");
        Assert.That(changed, Is.EqualTo(new[] { "timeout" }));
    }

    [Test]
    public void AnApplierThatRefuses_RestoresTheOldValues()
    {
        List<string> seen = [];
        _options.Table.OnApply(option => option.Name == "tls-cert-file", _ =>
        {
            seen.Add(_options.Tls.CertFile);
            return _options.Tls.CertFile.Length > 0 ? "Unable to update TLS configuration. Check server logs." : null;
        });
        Assert.That(Set("tls-cert-file", "x.pem"),
            Does.EndWith("'tls-cert-file') - Unable to update TLS configuration. Check server logs."));
        Assert.That(seen, Is.EqualTo(new[] { "x.pem", "" }));
    }

    [TestCase("0 50", "0 50")]
    [TestCase("0.0 50.0 99.90", "0 50 99.9")]
    [TestCase("33.3333333", "33.333333")]
    public void Percentiles_AreWrittenAsRedisWritesThem(string given, string text)
    {
        Assert.That(Set("latency-tracking-info-percentiles", given), Is.Null);
        Assert.That(_options.Table.Find("latency-tracking-info-percentiles")!.Text, Is.EqualTo(text));
    }

    [Test]
    public void Set_NamesTheOptionThatIsRefused()
    {
        _options.Table.OnApply(option => option.Name == "bind", _ => "no.");
        Assert.That(Set("timeout", "5", "bind", "1.2.3.4"),
            Is.EqualTo("ERR CONFIG SET failed (possibly related to argument 'bind') - no."));
        Assert.That(Set("timeout", "5"), Is.Null);
    }

    [TestCase("raft.election-timeout", "200", "raft.request-timeout")]
    [TestCase("raft.request-timeout", "1000", "raft.election-timeout")]
    [TestCase("raft.periodic-interval", "2000", "raft.election-timeout")]
    [TestCase("port", "7001", "tls-port")]
    [TestCase("tls-cluster", "yes", "tls-port", "0")]
    public void Set_RefusesConflictingValues(string name, string value, string other, string? its = null)
    {
        Set("tls-port", "7001");
        string? refusal = its is null ? Set(name, value) : Set("timeout", "5", name, value, other, its);
        Assert.That(refusal,
            Does.StartWith($"ERR CONFIG SET failed (possibly related to argument '{name}')").And.Contain(other));
        Assert.That(_options.Table.Find(name)!.Text, Is.Not.EqualTo(value));
        Assert.That(Set("raft.request-timeout", "2000", "raft.election-timeout", "9000"), Is.Null, "both at once");
    }

    [Test]
    public void EveryEffectiveOption_HasADescription()
    {
        foreach (Option option in _options.Table.All.Where(o => !o.Has(OptionFlags.NoEffect)))
        {
            Assert.That((option.Summary, option.Accepts),
                Is.Not.EqualTo(("", "")).And.Matches<(string, string)>(t => t.Item1.EndsWith('.')), option.Name);
        }
    }

    [Test]
    public void EveryOption_AcceptsItsOwnValue()
    {
        foreach (Option option in _options.Table.All)
        {
            string before = option.Text;
            foreach (string line in option.FileLines)
            {
                List<string> words = ConfigTokenizer.Split(line)!;
                Assert.That(option.Set(words.Count == 1 ? [""] : words[1..]), Is.Null, line);
            }
            Assert.That(option.Text, Is.EqualTo(before), option.Name);
        }
    }

    private string? Set(params string[] namesAndValues) =>
        _options.Table.Set([.. namesAndValues.Chunk(2).Select(p => (p[0], p[1]))]);
}
