using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>What a file of Redis carries besides its values.</summary>
internal sealed class CopiedStateTests : FreshSimulation
{
    public const string CountingLibrary =
        "#!lua name=tickets\nlocal n = 0\nredis.register_function('next', function() n = n + 1 return n end)";

    [TestCase("allkeys-lru", RdbOpcode.Idle, "IDLETIME", 60, 0)]
    [TestCase("noeviction", RdbOpcode.Idle, "IDLETIME", 60, 0)]
    [TestCase("allkeys-lfu", RdbOpcode.Freq, "FREQ", 60, 9)]
    [TestCase("allkeys-lru", RdbOpcode.Freq, "IDLETIME", 0, 0, TestName = "Frequencies are not taken for times")]
    [TestCase("allkeys-lfu", RdbOpcode.Idle, "FREQ", 5, 5, TestName = "Times are not taken for frequencies")]
    public void EachKey_KeepsItsUsage(string policy, RdbOpcode kind, string query, int first, int second)
    {
        Import($"--maxmemory-policy {policy}", output =>
        {
            output.Raw([(byte)kind, 60]);
            AddKey(output, "first"u8);
            if (kind == RdbOpcode.Freq)
                output.Raw([(byte)kind, 9]);

            AddKey(output, "second"u8);
        });

        long[] usage = [.. Cluster[1].Connect().Pipeline($"OBJECT {query} first", $"OBJECT {query} second")
            .Select(reply => long.Parse(reply, System.Globalization.CultureInfo.InvariantCulture))];
        Assert.That(usage, Is.EqualTo(new long[] { first, second }).Within(1));
    }

    [TestCase(CountingLibrary, 1)]
    [TestCase("#!lua name=tickets\nredis.register_function('next', function() return 1 end)", 0)]
    public void ALibraryThatCounts_IsLoadedAndNamed(string library, int warnings)
    {
        Import("", output =>
        {
            output.Byte((byte)RdbOpcode.Function2);
            output.String(Encoding.ASCII.GetBytes(library));
        });

        Assert.That(Cluster[1].Call("FCALL next 0"), Is.EqualTo("1"));
        Assert.That(Cluster[1].Warnings, Has.Exactly(warnings).Contains("'tickets' counts in its variable 'n'"));
    }

    private static void AddKey(RdbOutput output, ReadOnlySpan<byte> name)
    {
        RdbFile.WriteKey(output, name, RdbType.String, expiry: -1);
        output.String("value"u8);
    }

    private void Import(string options, Action<RdbOutput> write)
    {
        using RdbOutput output = new(compress: false);
        RdbFile.WriteHeader(output, []);
        write(output);
        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        Cluster = new SimulatedCluster(new ClusterSettings { Nodes = 0, Options = $"--raft.standalone yes {options}" });
        SimulatedNode node = Cluster.AddNode();
        node.ReplaceDisk(output.Written.ToArray());
        node.Start();
        Cluster.RunUntil(() => node.IsLoaded && node.IsLeader);
    }
}
