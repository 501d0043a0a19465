using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Storage.Node;

[TestFixture]
internal sealed class LogToolTests
{
    [Test]
    public void AValidLog_IsPrintedAndVerified()
    {
        using TemporaryDirectory temporary = Log();
        StringWriter shown = new();
        Assert.That(Show(temporary["log.0000000001"], shown), Is.True);
        Assert.That(shown.ToString(),
            Does.Contain("cluster    c").And.Contain("Start").And.Contain("Application").And.Contain("Truncate")
                .And.Contain("end"));

        StringWriter verified = new();
        LogTool.Verify(temporary.Path, "log", verified, owner: null);
        Assert.That(verified.ToString(), Does.Contain("last entry 1:2").And.Contain("sound"));
    }

    [Test]
    public void ACorruptLog_IsReportedAndNotModified()
    {
        using TemporaryDirectory temporary = Log();
        string file = temporary["log.0000000001"];
        byte[] content = File.ReadAllBytes(file);
        content[SegmentFile.HeaderSize + 70] ^= 1;
        File.WriteAllBytes(file, content);

        Assert.That(() => LogTool.Verify(temporary.Path, "log", TextWriter.Null, owner: null),
            Throws.InstanceOf<StorageException>().With.Message.Contains(file).And.Message.Contains("offset 4164"));
        Assert.That(Show(file, TextWriter.Null), Is.True);
        Assert.That(File.ReadAllBytes(file), Is.EqualTo(content));
    }

    [Test]
    public void InputThatIsNotALog_IsReported()
    {
        using TemporaryDirectory temporary = new();
        File.WriteAllText(temporary["x"], "not a log");
        Assert.That(Show(temporary["x"], TextWriter.Null), Is.False);
        Assert.That(Show(temporary["none"], TextWriter.Null), Is.False);
        Assert.That(LogTool.LogsIn(temporary.Path), Is.Empty);
    }

    [TestCase("dump.rdb.1798762117")]
    [TestCase("dump.rdb.0102270430")]
    [TestCase("dump.rdb.0000000001")]
    [TestCase("deleted.conf.2027010204")]
    [TestCase("log.0000000001.1798762117")]
    public void ACopyWhoseNameEndsInTenDigits_IsNoLog(string name)
    {
        using TemporaryDirectory temporary = Log();
        File.WriteAllText(temporary["dump.rdb"], "REDIS0012");
        string original = Path.GetFileNameWithoutExtension(name);
        File.Copy(temporary[File.Exists(temporary[original]) ? original : "dump.rdb"], temporary[name]);

        Assert.That(LogTool.LogsIn(temporary.Path), Is.EqualTo(["log"]));
        Assert.That(() => LogTool.Verify(temporary.Path, "log", TextWriter.Null, owner: null), Throws.Nothing);
    }

    [Test]
    public void SegmentsWithoutAHeader_StillBelongToALog()
    {
        using TemporaryDirectory temporary = Log();
        File.WriteAllText(temporary["log"], "");
        File.WriteAllText(temporary["log.0000000007"], "");
        File.WriteAllText(temporary["other.0000000003"], "");

        Assert.That(LogTool.SegmentsIn(temporary.Path),
            Is.SupersetOf(["log.0000000001", "log.0000000007", "other.0000000003"]));
    }

    private static bool Show(string file, TextWriter output) => LogTool.Show(file, output, _ => "", isSearch: false);

    private static TemporaryDirectory Log()
    {
        TemporaryDirectory temporary = new();
        using DataDirectory directory = DataDirectory.Open(temporary.Path, new PosixDisk());
        using RaftLog log = RaftLog.Open(directory, StorageNode.Options);
        for (int i = 1; i <= 3; i++)
            log.Append(new LogEntry(new EntryId(1, i), EntryType.Application, 1_700_000_000_000, new byte[10]));

        log.TruncateFrom(3);
        return temporary;
    }
}
