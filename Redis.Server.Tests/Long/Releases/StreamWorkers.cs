using NUnit.Framework;

namespace Redis.Server.Tests.Releases;

/// <summary>
/// Gives a group the state that snapshots hold beside plain values: consumer groups with pending entries, blocked
/// XREADGROUP clients, idempotent producers, tokens and ACL users.
/// </summary>
/// <param name="group">The group.</param>
/// <param name="tag">A hash tag of its slots.</param>
internal sealed class StreamWorkers(TestCluster group, string tag)
{
    private const int Backlog = 300;

    private static readonly string[] Users =
    [
        "worker on >secret ~* &* +@all -flushall",
        "everything on >secret ~* &* +@all -flushall +flushall",
        "narrow on >secret ~* +set|plain +set|clé (+get ~cache:*)",
    ];

    private readonly string _jobs = $"{tag}jobs";
    private int _rounds;

    /// <summary>All groups get the users of one.</summary>
    public static async Task AddUsersAsync(TestGroups groups)
    {
        foreach (string user in Users)
            await TestGroups.DoAsync(groups.Groups[0], ["ACL", "SETUSER", .. user.Split(' ')]);

        foreach (TestNode node in groups.Groups.SelectMany(group => group.Nodes))
        {
            await Eventually.TrueAsync($"the users at {node.Address}",
                async () => await node.AskAsync("AUTH", "narrow", "secret") == "+OK");
        }
    }

    public async Task FillAsync()
    {
        using TestClient client = await (await group.LeaderAsync()).ConnectAsync();
        string[] lines =
        [
            $"XGROUP CREATE {_jobs} backlog 0 MKSTREAM",
            .. Enumerable.Range(1, Backlog).Select(id => $"XADD {_jobs} 1-{id} job {id}"),
            $"XREADGROUP GROUP backlog ann STREAMS {_jobs} >",
            $"XCLAIM {_jobs} backlog bob 0 1-7 1-200 1-150",
            $"XIDMPRECORD {_jobs} producer second 1-2",
            $"XIDMPRECORD {_jobs} producer first 1-1",
            .. Enumerable.Range(0, 2 * group.Nodes.Count).Select(number => $"XGROUP CREATE {_jobs} waiting{number} $"),
        ];
        Reply[] replies = await client.PipelineAsync(Array.ConvertAll(lines, Request.Parse));
        Assert.That(replies.Select(ReplyText.Of), Has.None.StartWith("-"));
    }

    /// <summary>
    /// Runs a step while two clients are blocked at each node that stays up. A new job must then reach them all.
    /// </summary>
    public async Task KeepBlockedAsync(TestNode? stopping, Func<Task> step)
    {
        List<TestClient> clients = [];
        try
        {
            foreach (TestNode node in group.Nodes.Where(node => node != stopping))
                await BlockAsync(node, clients);

            await step();

            string id = $"2-{++_rounds}";
            TestNode leader = await group.LeaderAsync();
            Assert.That(await leader.AskAsync("XADD", _jobs, id, "job", "new"), Is.EqualTo($"${id}"));
            foreach (TestClient client in clients)
                Assert.That(ReplyText.Of(await client.ReadAsync()), Does.StartWith($"[[${_jobs}, [[${id}, "));
        }
        finally
        {
            clients.ForEach(client => client.Dispose());
        }

        foreach (TestNode node in group.Nodes)
            await AssertHeldByAsync(node);
    }

    /// <summary>Each call adds the token of this round, and retries those of all earlier rounds.</summary>
    public async Task AssertHeldByAsync(TestNode node)
    {
        using TestClient client = await node.ConnectAsync();
        Assert.That(await client.AskAsync("XPENDING", _jobs, "backlog"),
            Is.EqualTo($"[:{Backlog}, $1-1, $1-{Backlog}, [[$ann, ${Backlog - 3}], [$bob, $3]]]"));
        Assert.That(await client.AskAsync("ACL", "DRYRUN", "everything", "FLUSHALL"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("ACL", "DRYRUN", "narrow", "GET", "cache:1"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("ACL", "DRYRUN", "narrow", "SET", "other", "1"), Is.Not.EqualTo("+OK"));

        Assert.That(await client.AskAsync("AUTH", "worker", "secret"), Is.EqualTo("+OK"));
        for (int round = 1; round <= _rounds; round++)
        {
            Assert.That(await client.AskAsync("RAFT.ONCE", $"{tag}{round}", "INCR", $"{tag}rounds"),
                Is.EqualTo($":{round}"), $"the token of round {round} at {node.Address}");
        }
    }

    // The client with CLAIM also waits for the time at which its pending entries may be claimed.
    private async Task BlockAsync(TestNode node, List<TestClient> clients)
    {
        foreach (string claim in (string[])["", "CLAIM 86400000 "])
        {
            string name = $"waiting{clients.Count}";
            TestClient client = await node.ConnectAsync();
            clients.Add(client);
            Assert.That(await client.AskAsync("AUTH", "worker", "secret"), Is.EqualTo("+OK"));
            Assert.That(await client.AskAsync("XGROUP", "SETID", _jobs, name, "$"), Is.EqualTo("+OK"));
            await client.SendAsync($"XREADGROUP GROUP {name} cy BLOCK 0 {claim}STREAMS {_jobs} >\r\n");
        }

        await Eventually.TrueAsync($"two clients to wait at {node.Address}", async () =>
            (await node.AskAsync("INFO", "clients")).Contains("blocked_clients:2", StringComparison.Ordinal));
    }
}
