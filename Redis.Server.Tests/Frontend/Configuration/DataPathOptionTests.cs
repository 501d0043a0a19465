using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Frontend.Configuration;

/// <summary>A running node cannot move its files, so CONFIG SET must not name others for its next start.</summary>
internal sealed class DataPathOptionTests
{
    [Test]
    public void AnotherValue_IsRefused_WithTheWholeCommand([Values("dir", "DBFILENAME")] string name)
    {
        using TemporaryDirectory other = new();
        OptionTable table = new ServerOptions([]).Table;
        string before = ConfigRewrite.Rewrite("", table);

        string? reply =
            table.Set([("timeout", "5"), (name, name == "dir" ? other.Path : "other.rdb")], mayChangeProtected: true);

        Assert.That(reply, Does.StartWith("ERR CONFIG SET failed").And.Contain("cannot move its files"));
        Assert.That(ConfigRewrite.Rewrite("", table), Is.EqualTo(before));
    }

    [Test]
    public void ThePresentValues_AndOptionsWithoutEffect_AreAccepted([Values("", "/", "/.")] string suffix)
    {
        ServerOptions options = new([]);
        (string, string)[] pairs =
            [("dir", options.Directory + suffix), ("dbfilename", "dump.rdb"), ("save", "1 1"), ("appendonly", "no")];

        Assert.That(options.Table.Set(pairs, mayChangeProtected: true), Is.Null);
    }
}
