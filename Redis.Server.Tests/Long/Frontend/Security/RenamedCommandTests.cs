using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>rename-command: clients use the new names, while the log and the ACL use the original ones.</summary>
[TestFixture]
[Category("Long")]
internal sealed class RenamedCommandTests()
    : SingleNode("--rename-command", "FLUSHALL", "", "--rename-command", "SET", "put", "--rename-command", "CONFIG",
        "b840fc02")
{
    [Test]
    public async Task TheNewName_CallsTheCommand_AndTheOldOneIsUnknown()
    {
        using TestClient client = await ConnectAsync();
        Assert.That(await client.AskAsync("PUT", "a", "1"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("SET", "a", "2"),
            Is.EqualTo("-ERR unknown command 'SET', with args beginning with: 'a' '2' "));
        Assert.That(await client.AskAsync("FLUSHALL"),
            Is.EqualTo("-ERR unknown command 'FLUSHALL'"));
        Assert.That(await client.AskAsync("b840fc02", "GET", "port"), Is.EqualTo($"[$port, ${Node.Port}]"));
        Reply[] replies = await client.PipelineAsync(
            [new("MULTI"), new("put", "a", "3"), new("GET", "a"), new("b840fc02", "GET", "port"), new("EXEC")]);
        Assert.That(ReplyText.Of(replies[4]), Is.EqualTo($"[+OK, $3, [$port, ${Node.Port}]]"));
    }

    [Test]
    public async Task TheAcl_KnowsTheOldName()
    {
        using TestClient client = await ConnectAsync();
        Assert.That(await client.AskAsync("ACL", "SETUSER", "u", "on", ">p", "~*", "+set"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("AUTH", "u", "p"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("PUT", "a", "1"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("b840fc02", "GET", "port"),
            Is.EqualTo("-NOPERM User u has no permissions to run the 'config|get' command"));
    }
}
