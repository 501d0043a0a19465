using NUnit.Framework;

namespace Redis.Server.Tests.Engine.Types.Streams;

/// <summary>Pending ids are kept in pages of 128, whose list is moved when it grows.</summary>
internal sealed class PendingPageTests
{
    private const int Page = 128;

    [Test]
    public void AClaimIntoAFullPage_KeepsTheOrder_AfterTheFirstPageWasAcknowledged([Range(2, 6)] int pages)
    {
        const int gap = Page + 10;
        using LocalExecutor node = new();
        string[] ids = [.. Enumerable.Range(1, (pages * Page) + 1).Select(number => $"{number}-0")];
        node.Run("XGROUP", "CREATE", "jobs", "group", "0", "MKSTREAM");
        foreach (string id in ids)
        {
            node.Run("XADD", "jobs", id, "field", "value");
            node.Run("XREADGROUP", "GROUP", "group", id == ids[gap] ? "bob" : "ann", "STREAMS", "jobs", ">");
        }

        node.Run(["XACK", "jobs", "group", .. ids[..Page]]);
        node.Run("XCLAIM", "jobs", "group", "ann", "0", ids[gap]);

        Reply pending = node.Run("XPENDING", "jobs", "group", "-", "+", "1000", "ann");
        Assert.That(pending.Elements.Select(entry => entry.Elements[0].AsString), Is.EqualTo(ids[Page..]));
    }
}
