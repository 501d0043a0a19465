using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>
/// Which scripts EVALSHA finds: all from SCRIPT LOAD and the most recently used from EVAL, identically on every node.
/// </summary>
[TestFixture]
internal sealed class ScriptCacheTests
{
    private const string Used = "return 'used'";

    private LocalExecutor _node = null!;

    [SetUp]
    public void SetUp() => _node = new LocalExecutor();

    [TearDown]
    public void TearDown() => _node.Dispose();

    [Test]
    public void TheMostRecentlyUsedEVALScripts_StayCached()
    {
        _node.Run("SCRIPT", "LOAD", "return 'loaded'");
        Eval(0, ScriptCache.MaxEvalScripts);
        _node.Run("SCRIPT", "LOAD", "return 0"); // now permanently cached
        _node.Run("EVALSHA", NameOf("return 1"), "0");
        long bytes = _node.Scripts.Bytes;
        Eval(1000, 3);
        Assert.That(Exist(_node, "return 'loaded'", "return 0", "return 1", "return 2", "return 3", "return 4"),
            Is.EqualTo("111001"));
        Assert.That(_node.Scripts.Cache.Count, Is.EqualTo(ScriptCache.MaxEvalScripts + 2));
        Assert.That(_node.Scripts.Cache.Evicted, Is.EqualTo(2));
        Assert.That(_node.Scripts.Bytes, Is.InRange(bytes, bytes + 1000), "what goes takes no memory");
    }

    [Test]
    public void ANodeStartedFromASnapshot_KeepsTheSameScripts()
    {
        _node.Run("SCRIPT", "LOAD", "return 'loaded'");
        Eval(0, ScriptCache.MaxEvalScripts);
        _node.Run("EVAL", "return 0", "0");
        RdbExtras extras = new();
        _node.Scripts.Cache.Save(extras);
        using LocalExecutor other = new();
        other.Scripts.Cache.Restore(extras);
        foreach (LocalExecutor node in new[] { _node, other })
        {
            node.Run("EVAL", "return 'more'", "0");
            Assert.That(Exist(node, "return 'loaded'", "return 0", "return 1", "return 2"), Is.EqualTo("1101"));
        }
    }

    /// <summary>
    /// Reads run on one node only, so a use must occasionally go through the log to reach the others.
    /// </summary>
    [Test]
    public void AScriptThatOnlyReads_StaysWhileItIsUsed()
    {
        _node.Run("EVAL", Used, "0");
        for (int i = 0; i < 1200; i += 100)
        {
            Eval(i, 100);
            Assert.That(_node.Run("EVALSHA_RO", NameOf(Used), "0").AsString, Is.EqualTo("used"));
        }
    }

    /// <summary>Members of earlier releases keep all scripts, and do not record which came from SCRIPT LOAD.</summary>
    [Test]
    public void ScriptsCachedBeforeTheUpgrade_AreNeverEvicted()
    {
        _node.Version = GroupVersion.RecentScripts - 1;
        Eval(0, ScriptCache.MaxEvalScripts + 10);
        _node.Version = GroupVersion.RecentScripts;
        Eval(1000, ScriptCache.MaxEvalScripts + 10);
        Assert.That(_node.Scripts.Cache.Count, Is.EqualTo(2 * ScriptCache.MaxEvalScripts + 10));
    }

    private void Eval(int first, int count)
    {
        for (int i = first; i < first + count; i++)
            _node.Run("EVAL", $"return {i}", "0");
    }

    private static string NameOf(string script) => ScriptCache.ComputeDigest(Encoding.ASCII.GetBytes(script));

    private static string Exist(LocalExecutor node, params string[] scripts) =>
        string.Concat(node.Run(["SCRIPT", "EXISTS", .. scripts.Select(NameOf)]).Elements.Select(one => one.AsString));
}
