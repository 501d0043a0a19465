using NUnit.Framework;
using Redis.Server.Engine.Once;

namespace Redis.Server.Tests.Engine.Once;

internal sealed class UnstoredErrorsTests
{
    [Test]
    public void AFullTable_DropsOnlyItsOldestError()
    {
        UnstoredErrors errors = new();
        ulong[] hashes = [.. Enumerable.Range(0, UnstoredErrors.Capacity + 1).Select(i => (ulong)i << 32)];
        foreach (ulong hash in hashes)
            errors.Add(hash, "OOM no memory"u8);

        Assert.That(hashes.Where(hash => errors.Find(hash) is null), Is.EqualTo(hashes[..1]));
    }

    [Test]
    public void RetriesOfOneToken_ReplaceItsError_AndDropNoOther()
    {
        UnstoredErrors errors = new();
        errors.Add(1, "OOM no memory"u8);
        for (int i = 0; i < UnstoredErrors.Capacity; i++)
            errors.Add(2, "OOM no memory"u8);
        errors.Add(2, "READONLY a copy"u8);

        Assert.That(errors.Find(1), Is.EqualTo("OOM no memory"u8.ToArray()));
        Assert.That(errors.Find(2), Is.EqualTo("READONLY a copy"u8.ToArray()));
    }
}
