using System.Text.RegularExpressions;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Configuration;

/// <summary>
/// The rule for group-wide options, under generated edits, restarts, rewrites and elections: the last change wins,
/// whether by CONFIG SET or by a restart with an edited configuration. CONFIG REWRITE is no change, and undoes no edit.
/// </summary>
internal sealed class OptionPrecedenceTests
{
    private static readonly string[] Names = ["timeout", "set-max-listpack-value"];
    private static readonly int[] Defaults = [0, 64];
    private static readonly string[] Steps = ["set", "edit", "edit", "rewrite", "restart", "lead", "compact"];

    private string _directory = "";

    [SetUp]
    public void CreateDirectory() => _directory = Directory.CreateTempSubdirectory("redis-raft-options").FullName;

    [TearDown]
    public void DeleteDirectory() => Directory.Delete(_directory, recursive: true);

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void TheLastChangeWins([Range(1, 2)] int seed) => Run(seed);

    [Test]
    [Category("Long")]
    public void TheLastChangeWins_WithMoreSeeds([Range(3, 10)] int seed) => Run(seed);

    [Test]
    public void AnEditAfterARewrite_NeverBringsBackTheValueOfTheStart()
    {
        using SimulatedCluster cluster = Start("timeout 10");
        foreach (SimulatedNode node in cluster.Nodes)
            Assert.That(node.Connect().Pipeline("CONFIG SET timeout 100", "CONFIG REWRITE"), Has.All.EqualTo("OK"));

        SimulatedNode follower = cluster.Followers[0];
        Edit(follower, "timeout", 200);
        follower.Restart();
        cluster.RunFor(3000);

        Assert.That(cluster.Nodes.Select(node => node.Call("CONFIG GET timeout")), Has.All.EqualTo("[timeout, 200]"));
    }

    private static void Edit(SimulatedNode node, string name, int? value) => File.WriteAllLines(node.ConfigFile!,
        [.. File.ReadAllLines(node.ConfigFile!).Where(line => !line.StartsWith(name + ' ', StringComparison.Ordinal)),
            value is null ? "" : $"{name} {value}"]);

    private static int FileValue(SimulatedNode node, int option) =>
        Regex.Match(File.ReadAllText(node.ConfigFile!), $@"(?m)^{Names[option]} (\d+)") is { Success: true } line
            ? int.Parse(line.Groups[1].Value, System.Globalization.CultureInfo.InvariantCulture) : Defaults[option];

    private SimulatedCluster Start(string configuration, string commandLine = "")
    {
        SimulatedCluster cluster = new(new ClusterSettings()) { Options = commandLine };
        foreach (SimulatedNode node in cluster.Nodes)
        {
            node.ConfigFile = Path.Combine(_directory, $"{node.Id}.conf");
            File.WriteAllText(node.ConfigFile, configuration + '\n');
        }

        cluster.Form();
        cluster.RunFor(1000);
        return cluster;
    }

    private void Run(int seed)
    {
        Random random = new(seed);

        // With even seeds the command line overrides the file's second option, so that editing it changes nothing.
        bool isPinned = seed % 2 == 0;
        using SimulatedCluster cluster = Start("timeout 100", isPinned ? $"--{Names[1]} 100" : "");
        int[] expected = [100, isPinned ? 100 : Defaults[1]];
        Dictionary<SimulatedNode, int[]> known = cluster.Nodes.ToDictionary(node => node, _ => expected.ToArray());
        HashSet<(SimulatedNode, int)> setSinceSaved = [];
        List<string> steps = [];
        for (int i = 0; i < 50; i++)
        {
            (SimulatedNode node, int option) = (cluster[random.Next(1, 4)], random.Next(2));
            int value = random.Next(4) is > 0 and int hundreds ? 100 * hundreds : Defaults[option];
            string step = Steps[random.Next(Steps.Length)];
            steps.Add($"{step} n{node.Id} {Names[option]} {value}");
            switch (step)
            {
                case "set":
                    Assert.That(node.Call($"CONFIG SET {Names[option]} {value}"), Is.EqualTo("OK"));
                    expected[option] = value;
                    setSinceSaved.Add((node, option));
                    break;
                case "edit":
                    Edit(node, Names[option], value == Defaults[option] && random.Next(2) == 0 ? null : value);
                    break;
                case "rewrite":
                    Rewrite(node);
                    if (random.Next(2) == 0)
                        Restart(node); // at once, so that the reply must have waited for the group
                    break;
                case "restart":
                    Restart(node);
                    break;
                case "lead":
                    cluster.Leader.Call($"RAFT.TRANSFER_LEADER {node.Id}");
                    break;
                default:
                    node.Compact();
                    break;
            }

            cluster.RunFor(300);
            for (int each = 0; each < Names.Length; each++)
            {
                Assert.That(cluster.Nodes.Select(one => one.Call($"CONFIG GET {Names[each]}")).ToList(),
                    Has.All.EqualTo($"[{Names[each]}, {expected[each]}]"), string.Join('\n', steps));
            }
        }

        int Configured(SimulatedNode node, int option) => isPinned && option == 1 ? 100 : FileValue(node, option);

        void Rewrite(SimulatedNode node)
        {
            int[] before = [FileValue(node, 0), FileValue(node, 1)];
            bool[] keeps = [.. known[node].Select(
                (last, option) => !setSinceSaved.Remove((node, option)) && Configured(node, option) != last)];
            Assert.That(node.Call("CONFIG REWRITE"), Is.EqualTo("OK"));
            for (int option = 0; option < Names.Length; option++)
            {
                Assert.That(FileValue(node, option), Is.EqualTo(keeps[option] ? before[option] : expected[option]),
                    string.Join('\n', steps));
                known[node][option] = keeps[option] ? known[node][option] : Configured(node, option);
            }
        }

        void Restart(SimulatedNode node)
        {
            node.Restart();
            cluster.RunFor(3000);
            for (int option = 0; option < Names.Length; option++)
            {
                setSinceSaved.Remove((node, option));
                if (Configured(node, option) != known[node][option])
                    expected[option] = known[node][option] = Configured(node, option);
            }
        }
    }
}
