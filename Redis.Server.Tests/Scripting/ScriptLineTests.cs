using System.Text;
using NUnit.Framework;
using Redis.Server.Engine;

namespace Redis.Server.Tests.Scripting;

/// <summary>
/// Hundreds of scripts of one line (lines.txt): libraries, conversions, errors. Each gives the same reply as on a real
/// redis-server 7.0.
/// </summary>
[TestFixture]
internal sealed class ScriptLineTests
{
    private static string[] Lines { get; } =
        File.ReadAllLines(Path.Combine(AppContext.BaseDirectory, "Scripting", "lines.txt"));

    [Category("Long")]
    [TestCase(2)]
    [TestCase(3)]
    public void Each_line_answers_as_Redis(int version)
    {
        using OracleConnection oracle = OracleServer.Connect(version);
        using LocalExecutor local = new() { Version = GroupVersion.ScriptNumbers - 1 }; // later Redis writes others
        local.Writer.Version = version;
        oracle.Run([new Request("FLUSHALL")]);
        Request[] requests = [.. Lines.Select(line => new Request("EVAL", line, "0"))];
        IReadOnlyList<Reply> theirs = oracle.Run(requests);
        StringBuilder differences = new();
        int count = 0;
        for (int i = 0; i < requests.Length; i++)
        {
            Reply ours = local.Run(requests[i]);
            if (ours.Raw.AsSpan().SequenceEqual(theirs[i].Raw) || NewerReplies.Explain(requests[i], ours, theirs[i]))
                continue;
            count++;
            differences.Append($"{Lines[i]}\n   ours: {ours}\n  redis: {theirs[i]}\n");
        }

        Assert.That(count, Is.Zero, differences.ToString());
    }
}
