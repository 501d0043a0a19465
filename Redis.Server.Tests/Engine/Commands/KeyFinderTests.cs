using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Modules.Sharding;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Engine.Commands;

/// <summary>ACLs, slots and tracking rely on the extracted keys, so a handler must not access any others.</summary>
internal sealed class KeyFinderTests
{
    private static readonly CommandTable Table = new([.. ReplicatedCommands.Rows, MigrateCommand.Row]);

    [TestCase("GEORADIUS g 0 0 1 km STORE a STORE b", ExpectedResult = "g b")]
    [TestCase("GEORADIUS g 0 0 1 km STORE a STOREDIST b", ExpectedResult = "g a b")]
    [TestCase("GEORADIUS g 0 0 1 km STORE storedist ASC", ExpectedResult = "g storedist")]
    [TestCase("GEORADIUSBYMEMBER g store 1 km STOREDIST a STOREDIST b", ExpectedResult = "g b")]
    [TestCase("SORT l STORE get STORE b", ExpectedResult = "l b")]
    [TestCase("SORT l STORE store ALPHA", ExpectedResult = "l store")]
    [TestCase("SORT l GET store BY store LIMIT 0 1", ExpectedResult = "l")]
    [TestCase("XREADGROUP COUNT 1 GROUP streams c STREAMS a >", ExpectedResult = "a")]
    [TestCase("XREADGROUP NOACK GROUP g streams STREAMS a b > >", ExpectedResult = "a b")]
    [TestCase("XREAD STREAMS streams b 0 0", ExpectedResult = "streams b")]
    [TestCase("MIGRATE h 1 \"\" 0 0 KEYS a keys b", ExpectedResult = "a keys b")]
    [TestCase("MIGRATE h 1 \"\" 0 0 AUTH2 keys keys KEYS a", ExpectedResult = "a")]
    [TestCase("MIGRATE h 1 k 0 0 AUTH keys COPY", ExpectedResult = "k")]
    public string OptionsAreReadAsTheHandlerReadsThem(string line) => string.Join(' ', KeysOf(Request.Parse(line)));

    /// <summary>Every sequence of up to three clauses, whose operands look like options.</summary>
    [TestCase("GEORADIUS g 0 0 1 km", "STORE a,STORE store,STORE storedist,STOREDIST b,STOREDIST store,COUNT 1,ASC")]
    [TestCase("GEORADIUSBYMEMBER g m 1 km", "STORE a,STORE count,STOREDIST b,STOREDIST storedist,COUNT 1,ASC")]
    [TestCase("SORT l", "STORE a,STORE store,STORE get,STORE limit,STORE by,GET store,BY store,LIMIT 0 1,ALPHA")]
    public void EveryWrittenKey_IsAmongTheExtractedKeys(string head, string clauses)
    {
        string[] all = ["", .. clauses.Split(',')];
        using LocalExecutor node = new();
        int written = 0;
        foreach (string line in from a in all from b in all from c in all select $"{head} {a} {b} {c}")
        {
            node.Run("FLUSHALL");
            node.Run("GEOADD", "g", "0", "0", "m");
            node.Run("RPUSH", "l", "1");
            node.Run(Request.Parse(line));
            string[] made = [.. node.Run("KEYS", "*").Elements.Select(key => key.AsString).Except(["g", "l"])];
            Assert.That(made, Is.SubsetOf(KeysOf(Request.Parse(line))), line);
            written += made.Length;
        }

        Assert.That(written, Is.GreaterThan(all.Length));
    }

    /// <summary>Older members apply the same entry, so the check in a script changes only with the version.</summary>
    [TestCase(GroupVersion.ParsedKeys, "0")]
    [TestCase(GroupVersion.ParsedKeys - 1, "1")]
    public void AScript_IsCheckedForTheKeyThatIsWritten(int version, string exists)
    {
        using LocalExecutor node = new() { Version = version };
        node.Run("GEOADD", "own", "0", "0", "m");
        node.Caller = ("guest", "on ~own* +@all");
        node.Run("EVAL", "redis.call('GEORADIUS', 'own', 0, 0, 1, 'km', 'STORE', 'own2', 'STORE', 'other')", "0");
        Assert.That(node.Run("EXISTS", "other").AsString, Is.EqualTo(exists));
    }

    private static string[] KeysOf(Request request)
    {
        byte[] frame = TestClient.Encode(request);
        RequestParser parser = new();
        parser.Parse(frame, out _);
        List<KeyPosition> keys = [];
        Assert.That(KeyFinder.TryFind(Table.Find(request.Args[0])!, parser.Args(frame), keys));
        return [.. keys.Select(key => Encoding.ASCII.GetString(request.Args[key.Position]))];
    }
}
