using System.Net.Sockets;
using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Failover;

/// <summary>
/// Leaders die, hang and transfer leadership while clients use all nodes. A client of a surviving node sees only a
/// pause: no error, no closed connection, and every request takes effect once.
/// </summary>
[Category("Long")]
internal sealed class TransparentFailoverTests() : FreshCluster(3, "--raft.proxy-response-timeout", "60000")
{
    private readonly int[] _steps = new int[12];
    private volatile TestNode? _dying;

    [Test]
    [Category("Smoke")]
    public async Task ClientsOfSurvivingNodes_SeeOnlyAPause()
    {
        int faults = TestContext.Parameters.Get("faults", TestScale.Of(3));
        using CancellationTokenSource stop = new();
        Task[] clients = [.. _steps.Select((_, number) => Task.Run(() => CountAsync(number, stop.Token)))];
        Task<List<string>>[] workers =
            [.. Enumerable.Range(0, 6).Select(number => Task.Run(() => TakeJobsAsync(number, stop.Token)))];
        Task<int> producer = Task.Run(() => ProduceAsync(stop.Token));
        await Eventually.TrueAsync("all clients to work", () => Task.FromResult(!_steps.Contains(0) || HasFailed()));
        for (int fault = 0; fault < faults; fault++)
        {
            TestNode leader = await Cluster.LeaderAsync();
            switch (fault % 3)
            {
                case 0:
                    _dying = leader;
                    leader.Process.Kill();
                    await Cluster.LeaderAsync();
                    await ProgressAsync();
                    leader.Start();
                    await leader.ReadyAsync();
                    break;
                case 1:
                    leader.Process.Stop();
                    await Eventually.TrueAsync("a successor", async () => (await Task.WhenAll(Cluster.Nodes
                        .Where(node => node != leader).Select(node => node.InfoAsync()))).Any(info => info.IsLeader));
                    leader.Process.Continue();
                    break;
                default:
                    await leader.AskAsync("RAFT.TRANSFER_LEADER");
                    break;
            }

            await Cluster.SettledAsync();
            _dying = null;
            await ProgressAsync();
            Assert.That(clients.Concat(workers).Append(producer).Where(task => task.IsCompleted).Select(task =>
                task.Exception?.GetBaseException().Message), Is.Empty);
        }

        await stop.CancelAsync();
        await Task.WhenAll(clients);
        List<string> taken = [.. (await Task.WhenAll(workers)).SelectMany(jobs => jobs)];
        int made = await producer;
        List<string> left = [.. (await (await Cluster.LeaderAsync()).AskAsync("LRANGE", "jobs", "0", "-1"))
            .Trim('[', ']').Split(", ", StringSplitOptions.RemoveEmptyEntries).Select(job => job.TrimStart('$'))];
        TestContext.Out.WriteLine($"{_steps.Sum()} steps, {made} jobs, {taken.Count} taken, {left.Count} left");
        Assert.That(taken.Concat(left), Is.Unique);
        // A job in flight to a worker on the killed node is that client's responsibility.
        Assert.That(made - taken.Count - left.Count, Is.InRange(0, faults));

        bool HasFailed() => clients.Concat(workers).Append(producer).Any(task => task.IsCompleted);

        Task ProgressAsync()
        {
            int goal = _steps.Sum() + 300;
            return Eventually.TrueAsync("more steps", () => Task.FromResult(_steps.Sum() >= goal || HasFailed()));
        }
    }

    /// <summary>
    /// Changes a key with no other writer, so each reply shows whether all earlier requests took effect once.
    /// </summary>
    private async Task CountAsync(int number, CancellationToken stop)
    {
        int steps = 0;
        string key = $"counter:{number}";
        while (!stop.IsCancellationRequested)
        {
            TestNode node = await LivingAsync(number + steps);
            try
            {
                using TestClient client = await node.ConnectAsync();
                long value = long.Parse((await ExpectAsync(client, "INCRBY", key, "0"))[1..],
                    System.Globalization.CultureInfo.InvariantCulture);
                for (; !stop.IsCancellationRequested; _steps[number] = ++steps)
                {
                    value++;
                    if (steps % 3 == 2)
                    {
                        Reply[] replies = await client.PipelineAsync(
                            [new("MULTI"), new("INCR", key), new("GET", key), new("EXEC")]);
                        Assert.That(ReplyText.Of(replies[^1]), Is.EqualTo($"[:{value}, ${value}]"));
                        continue;
                    }

                    string[] words = steps % 3 == 0 ? ["INCR", key]
                        : ["EVAL", "return redis.call('INCR', KEYS[1])", "1", key];
                    Assert.That(await ExpectAsync(client, words), Is.EqualTo($":{value}"));
                }
            }
            catch (Exception exception) when (exception is IOException or SocketException && (_dying == node || !node.IsRunning))
            {
                await Task.Delay(20, CancellationToken.None);
            }
        }
    }

    private async Task<List<string>> TakeJobsAsync(int number, CancellationToken stop)
    {
        List<string> taken = [];
        for (int turn = number; !stop.IsCancellationRequested; turn++)
        {
            TestNode node = await LivingAsync(turn);
            try
            {
                using TestClient client = await node.ConnectAsync();
                while (!stop.IsCancellationRequested)
                {
                    Reply job = await client.CallAsync("BLPOP", "jobs", "3");
                    Assert.That(job.Kind, Is.Not.EqualTo('-'), ReplyText.Of(job));
                    if (job.Elements is { Length: 2 } pair)
                        taken.Add(pair[1].AsString);
                }
            }
            catch (Exception exception) when (exception is IOException or SocketException && (_dying == node || !node.IsRunning))
            {
                await Task.Delay(20, CancellationToken.None);
            }
        }

        return taken;
    }

    /// <summary>If its node dies while it is connected, it starts again with the next job.</summary>
    private async Task<int> ProduceAsync(CancellationToken stop)
    {
        int made = 0;
        for (int turn = 0; !stop.IsCancellationRequested; turn++)
        {
            TestNode node = await LivingAsync(turn);
            try
            {
                using TestClient client = await node.ConnectAsync();
                while (!stop.IsCancellationRequested)
                {
                    // The outcome of the last request before a node died is unknown, so it is repeated if it had no
                    // effect.
                    await ExpectAsync(client, "EVAL",
                        "if redis.call('INCRBY', 'made', 0) < tonumber(ARGV[1]) then redis.call('INCR', 'made') redis.call('RPUSH', 'jobs', ARGV[1]) end return 1",
                        "2", "made", "jobs", $"{made + 1}");
                    made++;
                    await Task.Delay(2, CancellationToken.None);
                }
            }
            catch (Exception exception) when (exception is IOException or SocketException && (_dying == node || !node.IsRunning))
            {
                await Task.Delay(20, CancellationToken.None);
            }
        }

        return made;
    }

    private async Task<TestNode> LivingAsync(int turn)
    {
        while (_dying == Cluster.Nodes[turn % 3])
            await Task.Delay(5);

        return Cluster.Nodes[turn % 3];
    }

    private static async Task<string> ExpectAsync(TestClient client, params string[] words)
    {
        string reply = await client.AskAsync(words);
        Assert.That(reply, Does.Not.StartWith("-"), words[0]);
        return reply;
    }
}
