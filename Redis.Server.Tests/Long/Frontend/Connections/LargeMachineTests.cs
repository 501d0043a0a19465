using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Connections;

/// <summary>A node with many processors has several event loops.</summary>
[Category("Long")]
internal sealed class LargeMachineTests
{
    [Test]
    public async Task AMessage_DoesNotOvertakeASubscriptionFromTheSameMachine()
    {
        using TestCluster cluster = new() { Variables = { ["DOTNET_PROCESSOR_COUNT"] = "32" } };
        await cluster.AddAsync(3);
        await cluster.FormAsync();
        TestNode node = await cluster.FollowerAsync();
        using TestClient subscriber = await node.ConnectAsync();
        using TestClient publisher = await node.ConnectAsync();
        await subscriber.CallAsync("SET", "warm", "up");
        await publisher.CallAsync("SET", "warm", "up");

        for (int call = 0; call < 300; call++)
        {
            await subscriber.SendAsync($"SUBSCRIBE c{call}\r\n");
            Assert.That(ReplyText.Of(await publisher.CallAsync("PUBLISH", $"c{call}", "m")), Is.EqualTo(":1"));
            await subscriber.ReadAsync();
            await subscriber.ReadAsync();
        }
    }
}
