using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Connections;

/// <summary>However much one client pipelines, other clients are served in between.</summary>
[TestFixture]
[Category("Long")]
internal sealed class FairnessTests : SingleNode
{
    [TestCase("WATCH", 40_000)]
    [TestCase("SUBSCRIBE", 40_000)]
    public async Task ALongPipeline_DoesNotStarveOtherClients(string command, int count)
    {
        const int FewTimes = 5;
        int answered = 0;

        // A busy machine can hold up the other client itself for a whole pipeline. An unfair server fails every round.
        for (int round = 0; round < 3 && answered <= FewTimes; round++)
        {
            using TestClient busy = await ConnectAsync(), other = await ConnectAsync();
            Task<Reply[]> pipeline = busy.PipelineAsync(
                [.. Enumerable.Range(0, count).Select(i => new Request(command, $"name:{round}:{i}"))]);
            answered = 0;
            while (!pipeline.IsCompleted && await other.AskAsync("PING") == "+PONG")
                answered++;
            Assert.That(await pipeline, Has.Length.EqualTo(count));
        }

        Assert.That(answered, Is.GreaterThan(FewTimes));
    }

    /// <summary>
    /// If each key were compared with all earlier ones, the reply would exceed this client's timeout.
    /// </summary>
    [Test]
    public async Task ManyKeysAreWatched_InOneGo()
    {
        using TestClient client = await ConnectAsync(), other = await ConnectAsync();
        string[] keys = [.. Enumerable.Range(0, 200_000).Select(i => $"key:{i}")];
        Assert.That(await client.AskAsync(["WATCH", .. keys]), Is.EqualTo("+OK"));
        await other.CallAsync("SET", keys[^1], "changed");
        await client.CallAsync("MULTI");
        Assert.That(await client.AskAsync("EXEC"), Is.EqualTo("(nil)"));
    }
}
