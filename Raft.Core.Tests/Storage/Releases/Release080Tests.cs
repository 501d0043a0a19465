using System.Text.Json;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Testing;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>
/// A retired application version as releases 0.8.0 to 0.10.0 have stored it. Each archive holds the program. Ten
/// tickets each were applied under versions 1 (retired), 2 and 3, by two voters and a learner. The third node is a
/// witness.
/// </summary>
[TestFixture(Released.V080)]
[TestFixture(Released.V090)]
[TestFixture(Released.V0100)]
public sealed class Release080Tests(string commit) : StoredRelease(commit)
{
    private const int Witness = 2;

    [Test]
    public async Task ABuildWithoutTheRetiredVersion_OpensAllDirectories()
    {
        MemberRole[] roles = [MemberRole.Voter, MemberRole.Voter, MemberRole.Witness, MemberRole.Learner];
        Ferry[] ferries = new Ferry[roles.Length];
        await using RaftTestCluster<string> cluster = await OpenAsync("ferry", 24031, node => ferries[node] = new(),
            roles.Length, version: 3, (node, options) => options with
            {
                Role = roles[node],
                Members = [.. options.Members.Take(2)],
                OldestApplicationVersion = 2,
            });

        foreach (Ferry ferry in ferries.Except([ferries[Witness]]))
        {
            foreach (int n in (int[])[2, 12, 22])
                Assert.That(await ferry.ProposeAsync(new Board(n), Token(n)), Is.EqualTo(Ticket(n)));

            Assert.That(await ferry.ReadAsync(tickets => tickets.ToArray()), Is.EqualTo(TicketsUpTo(30)));
        }

        Assert.That(cluster[0].Members.OrderBy(member => member.Address).Select(member => member.Role),
            Is.EqualTo(roles));
        foreach (int timer in (int[])[104, 118])
            Assert.That(await ferries[0].ProposeAsync(new Forget(timer)), Is.EqualTo("pending"));
    }

    [TestCase(1, 10)]
    [TestCase(3, 30)]
    public async Task ABackup_IsRestoredByALaterBuild(int version, int count)
    {
        int port = 24040 + version;
        RaftNodeOptions options = new()
        {
            Directory = PathOf($"restored-{port}"),
            Address = $"127.0.0.1:{port}",
            ApplicationVersion = 3,
        };
        await using (FileStream backup = File.OpenRead(PathOf($"ferry-{version}.backup")))
            await RaftNode.RestoreAsync(options, backup);

        Ferry ferry = new();
        await using RaftTestCluster<string> cluster =
            await OpenAsync("restored", port, _ => ferry, nodes: 1, version: 3);
        Assert.That(await ferry.ReadAsync(tickets => tickets.ToArray()), Is.EqualTo(TicketsUpTo(count)));
    }

    private static string Ticket(int n) => $"{n}/{(n + 9) / 10}";

    private static IEnumerable<string> TicketsUpTo(int last) => Enumerable.Range(1, last).Select(Ticket);

    private abstract record Command;

    private sealed record Board(int Number) : Command;

    private sealed record Remind(int Number, int Hours) : Command;

    private sealed record Forget(int Number) : Command;

    /// <summary>It lacks the code of version 1, so it would give a replayed entry of that a wrong ticket.</summary>
    private sealed class Ferry() : RaftStateMachine<List<string>, Command, string>([], JsonSerializerOptions.Default)
    {
        protected override string Apply(Command command)
        {
            switch (command)
            {
                case Board { Number: < 0 }:
                    throw new ArgumentException("The number is negative.");
                case Board(int n):
                    State.Add($"{n}/{Math.Max(2, ActiveVersion)}");
                    return State[^1];
                case Remind(int n, int hours):
                    SetTimer($"t{n}", TimeSpan.FromHours(hours), new Board(n));
                    return "set";
                case Forget(int n):
                    return CancelTimer($"t{n}") ? "pending" : "gone";
                default:
                    throw new NotSupportedException();
            }
        }
    }
}
