using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// Blocked clients: other clients keep running, and no element is lost when a blocked client disconnects.
/// </summary>
[TestFixture]
[Category("Long")]
internal sealed class BlockedClientTests : SingleNode
{
    [Test]
    [Category("Smoke")]
    public async Task ABlockedClient_IsServed_AndItsPipelineContinuesInOrder()
    {
        using TestClient waiting = await ConnectAsync();
        await waiting.SendAsync(
            TestClient.Encode(new Request("PING"), new Request("BLPOP", "queue", "0"), new Request("SET", "after", "1"),
                new Request("GET", "after")));
        Assert.That(ReplyText.Of(await waiting.ReadAsync()), Is.EqualTo("+PONG"));
        await BlockedAsync(1);
        Assert.That(await Node.AskAsync("GET", "after"), Is.EqualTo("(nil)"), "what stands behind it waits too");
        Assert.That(await Node.AskAsync("RPUSH", "queue", "a"), Is.EqualTo(":1"));
        Assert.That((await waiting.ReadAsync(3)).Select(ReplyText.Of),
            Is.EqualTo(new[] { "[$queue, $a]", "+OK", "$1" }));
    }

    [TestCase(false, TestName = "Who asks first is served first")]
    [TestCase(true, TestName = "Who asks first is served first, on connections that have just been made")]
    public async Task BlockedClients_AreServedInArrivalOrder(bool connectsAnew)
    {
        if (!OperatingSystem.IsLinux() || Environment.GetEnvironmentVariable("RAFT_EPOLL") == "0")
            Assert.Ignore("Only epoll reports connections in the order in which their input arrived.");

        using TestClient pusher = await ConnectAsync();
        TestClient[] waiting = [await ConnectAsync(), await ConnectAsync()];
        for (int round = 0; round < 100; round++)
        {
            if (connectsAnew)
            {
                foreach (TestClient client in waiting)
                    client.Dispose();

                waiting = [await ConnectAsync(), await ConnectAsync()];
            }

            foreach (TestClient client in waiting)
                await client.SendAsync(TestClient.Encode(new Request("BLPOP", "turn", "0")));

            await pusher.CallAsync("RPUSH", "turn", "first", "second");
            Assert.That(ReplyText.Of(await waiting[0].ReadAsync()), Is.EqualTo("[$turn, $first]"), $"round {round}");
            Assert.That(ReplyText.Of(await waiting[1].ReadAsync()), Is.EqualTo("[$turn, $second]"));
        }

        foreach (TestClient client in waiting)
            client.Dispose();
    }

    [Test]
    public async Task AnInvalidationCausedByABlockedCommand_FollowsItsReply()
    {
        using TestClient moving = await ConnectAsync();
        await moving.PipelineAsync([new("HELLO", "3"), new("CLIENT", "TRACKING", "ON"), new("LRANGE", "to", "0", "-1")]);
        await moving.SendAsync(TestClient.Encode(new Request("BLMOVE", "from", "to", "LEFT", "RIGHT", "0")));
        await BlockedAsync(1);
        await Node.AskAsync("RPUSH", "from", "x");
        Assert.That((await moving.ReadAsync(2)).Select(ReplyText.Of),
            Is.EqualTo(new[] { "$x", ">[$invalidate, [$to]]" }));
    }

    [TestCase("TIMEOUT", ":0")]
    [TestCase("ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK")]
    public async Task WAIT_CanBeUnblocked(string reason, string reply)
    {
        using TestClient waiting = await ConnectAsync();
        string id = (await waiting.CallAsync("CLIENT", "ID")).AsString;
        await waiting.SendAsync(TestClient.Encode(new Request("WAIT", "1", "0")));
        await Eventually.TrueAsync("the client to be unblocked",
            async () => await Node.AskAsync("CLIENT", "UNBLOCK", id, reason) == ":1");
        Assert.That(ReplyText.Of(await waiting.ReadAsync()), Is.EqualTo(reply));
        Assert.That(await waiting.AskAsync("PING"), Is.EqualTo("+PONG"));
    }

    /// <summary>
    /// In Redis the command has run by then and the client is blocked; here the command is still being committed.
    /// </summary>
    [TestCase("BRPOP nothing 0", "(nil)")]
    [TestCase("BLMOVE nothing else LEFT LEFT 0", "(nil)")]
    [TestCase("WAIT 1 0", ":0")]
    public async Task CLIENT_UNBLOCK_RightAfterTheCommand_EndsIt(string line, string reply)
    {
        using TestClient waiting = await ConnectAsync(), other = await ConnectAsync();
        string id = (await waiting.CallAsync("CLIENT", "ID")).AsString;
        await other.CallAsync("CONFIG", "SET", "raft.log-disable-apply", "yes");
        long entries = (await Node.InfoAsync()).Number("raft_current_index");
        await waiting.SendAsync(TestClient.Encode(new Request("SET", "before", "1"), new Request(line.Split(' '))));
        await Eventually.TrueAsync("the log to have it",
            async () => (await Node.InfoAsync()).Number("raft_current_index") > entries);
        await other.SendAsync(TestClient.Encode(new Request("CLIENT", "UNBLOCK", id)));
        await Node.AskAsync("CONFIG", "SET", "raft.log-disable-apply", "no");
        Assert.That(ReplyText.Of(await other.ReadAsync()), Is.EqualTo(":1"));
        Assert.That((await waiting.ReadAsync(2)).Select(ReplyText.Of), Is.EqualTo(new[] { "+OK", reply }));
    }

    [TestCase(true, TestName = "A client that leaves while it waits takes nothing along")]
    [TestCase(false, TestName = "A client that leaves before its command is applied takes nothing along")]
    public async Task ADisconnectedClient_ConsumesNoElement(bool waits)
    {
        TestClient leaving = await ConnectAsync();
        string address = leaving.Address;
        await leaving.SendAsync(
            TestClient.Encode(new Request("BLPOP", "left", "0"), new Request("RPUSH", "left", "b")));
        if (waits)
            await BlockedAsync(1);
        leaving.Dispose();
        await Eventually.TrueAsync("the node to have forgotten it",
            async () => !(await Node.AskAsync("CLIENT", "LIST")).Contains($"addr={address} ",
                StringComparison.Ordinal));
        await BlockedAsync(0);
        Assert.That(await Node.AskAsync("EXISTS", "left"), Is.EqualTo(":0"),
            "what stood behind is not run, as in Redis");
        Assert.That(await Node.AskAsync("RPUSH", "left", "a"), Is.EqualTo(":1"));
        Assert.That(await Node.AskAsync("LPOP", "left"), Is.EqualTo("$a"));
    }

    [Test]
    public async Task TheTimeout_Fires_WithoutTraffic()
    {
        using TestClient client = await ConnectAsync();
        Assert.That(await client.AskAsync("BLPOP", "nothing", "0.1"), Is.EqualTo("(nil)"));
    }

    /// <summary>
    /// As since Redis 7.2: the client keeps its place in the queue, and the element goes to the next one.
    /// </summary>
    [Test]
    public async Task AClientThatLosesPermissionWhileBlocked_IsRefusedWhenItWouldBeServed()
    {
        await Node.AskAsync("CONFIG", "RESETSTAT");
        await Node.AskAsync("ACL", "LOG", "RESET");
        await Node.AskAsync("ACL", "SETUSER", "worker", "on", "nopass", "~*", "+@all");
        using TestClient worker = await ConnectAsync(), next = await ConnectAsync(), pardoned = await ConnectAsync();
        await worker.CallAsync("AUTH", "worker", "");
        await pardoned.CallAsync("AUTH", "worker", "");
        await worker.SendAsync(TestClient.Encode(new Request("BLPOP", "jobs", "0")));
        await BlockedAsync(1);
        await next.SendAsync(TestClient.Encode(new Request("BLPOP", "jobs", "0")));
        await BlockedAsync(2);
        await pardoned.SendAsync(TestClient.Encode(new Request("XREAD", "BLOCK", "0", "STREAMS", "events", "$")));
        await BlockedAsync(3);
        await Node.AskAsync("ACL", "SETUSER", "worker", "resetkeys");
        await Node.AskAsync("ACL", "SETUSER", "worker", "~events");
        await BlockedAsync(3);
        Assert.That(await Node.AskAsync("RPUSH", "jobs", "a"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(await worker.ReadAsync()), Is.EqualTo("-NOPERM No permissions to access a key"));
        Assert.That(ReplyText.Of(await next.ReadAsync()), Is.EqualTo("[$jobs, $a]"));
        Assert.That(await Node.AskAsync("ACL", "LOG"), Does.StartWith(
            "[[$count, :1, $reason, $key, $context, $toplevel, $object, $jobs, $username, $worker, "));
        Assert.That(await CountsAsync("blpop"), Does.EndWith("rejected_calls=1,failed_calls=0"));
        await Node.AskAsync("XADD", "events", "1-1", "f", "v");
        Assert.That(ReplyText.Of(await pardoned.ReadAsync()), Is.EqualTo("[[$events, [[$1-1, [$f, $v]]]]]"));
        await Node.AskAsync("ACL", "DELUSER", "worker");
    }

    [Test]
    public async Task AWaitThatEndsWithAnError_CountsAsAFailedCall()
    {
        await Node.AskAsync("CONFIG", "RESETSTAT");
        using TestClient reading = await ConnectAsync();
        await reading.CallAsync("XGROUP", "CREATE", "ending", "group", "$", "MKSTREAM");
        await reading.SendAsync(TestClient.Encode(
            new Request("XREADGROUP", "GROUP", "group", "me", "BLOCK", "0", "STREAMS", "ending", ">")));
        await BlockedAsync(1);
        Assert.That(await CountsAsync("xreadgroup"), Does.EndWith("rejected_calls=0,failed_calls=0"));
        await Node.AskAsync("XGROUP", "DESTROY", "ending", "group");
        Assert.That(ReplyText.Of(await reading.ReadAsync()), Does.StartWith("-NOGROUP"));
        Assert.That(await CountsAsync("xreadgroup"), Does.StartWith("cmdstat_xreadgroup:calls=1,")
            .And.EndWith("rejected_calls=0,failed_calls=1"));
    }

    [Test]
    public async Task INFO_CountsTheKeysThatAreWatchedAndWaitedFor()
    {
        using TestClient watching = await ConnectAsync(), popping = await ConnectAsync(), reading = await ConnectAsync();
        await watching.CallAsync("WATCH", "a", "b", "c");
        await Node.AskAsync("XGROUP", "CREATE", "stream", "group", "$", "MKSTREAM");
        await popping.SendAsync(TestClient.Encode(new Request("BLPOP", "a", "d", "0")));
        await reading.SendAsync(TestClient.Encode(
            new Request("XREADGROUP", "GROUP", "group", "me", "BLOCK", "100000", "STREAMS", "stream", ">")));
        await BlockedAsync(2);
        string clients = await Node.AskAsync("INFO", "clients");
        foreach (string field in (string[])["watching_clients:1", "clients_in_timeout_table:1", "total_watched_keys:3",
            "total_blocking_keys:3", "total_blocking_keys_on_nokey:1"])
        {
            Assert.That(clients, Does.Contain($"\r\n{field}\r\n"));
        }
    }

    private async Task<string> CountsAsync(string command) =>
        (await Node.AskAsync("INFO", "commandstats")).Split("\r\n")
            .First(line => line.Contains($"cmdstat_{command}:", StringComparison.Ordinal));

    private Task BlockedAsync(int count) => Eventually.TrueAsync($"{count} blocked clients", async () =>
        (await Node.AskAsync("INFO", "clients")).Contains($"blocked_clients:{count}\r", StringComparison.Ordinal));
}
