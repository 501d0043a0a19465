using System.Globalization;
using System.Text;
using NUnit.Framework;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Protocol;

internal sealed class RespWriterTests
{
    private static readonly (Action<RespWriter> Write, string Resp2, string Resp3)[] Examples =
    [
        (w => w.Ok(), "+OK\r\n", "+OK\r\n"),
        (w => w.Null(), "$-1\r\n", "_\r\n"),
        (w => w.NullArray(), "*-1\r\n", "_\r\n"),
        (w => w.MapHeader(3), "*6\r\n", "%3\r\n"),
        (w => w.SetHeader(3), "*3\r\n", "~3\r\n"),
        (w => w.PushHeader(3), "*3\r\n", ">3\r\n"),
        (w => w.Boolean(true), ":1\r\n", "#t\r\n"),
        (w => w.Boolean(false), ":0\r\n", "#f\r\n"),
        (w => w.Double(1.5), "$3\r\n1.5\r\n", ",1.5\r\n"),
        (w => w.Double(3.1), "$3\r\n3.1\r\n", ",3.1\r\n"),
        (w => w.Double(1e300), "$6\r\n1e+300\r\n", ",1e+300\r\n"),
        (w => w.Double(-double.Epsilon), "$7\r\n-5e-324\r\n", ",-5e-324\r\n"),
        (w => w.Double(double.NegativeInfinity), "$4\r\n-inf\r\n", ",-inf\r\n"),
        (w => w.BigNumber("12345678901234567890"u8), "$20\r\n12345678901234567890\r\n", "(12345678901234567890\r\n"),
        (w => w.VerbatimString("txt"u8, "hello"u8), "$5\r\nhello\r\n", "=9\r\ntxt:hello\r\n"),
        (w => w.Error("ERR a\r\nb\n"u8), "-ERR a  b\r\n", "-ERR a  b\r\n"),
        (w => w.Error("ERR '"u8, "a\0b"u8, "'"u8), "-ERR 'a'\r\n", "-ERR 'a'\r\n"),
    ];

    [Test]
    public void TypesOfRESP3_BecomeWhatRedisSendsToRESP2()
    {
        using RespWriter writer = new();
        foreach ((Action<RespWriter> write, string resp2, string resp3) in Examples)
        {
            Assert.That(Written(writer, 2, write), Is.EqualTo(resp2));
            Assert.That(Written(writer, 3, write), Is.EqualTo(resp3));
        }
    }

    [FsCheck.NUnit.Property(MaxTest = 1000)]
    public bool NumbersAndStrings_AreWrittenWhole(long[] integers, byte[] text)
    {
        using RespWriter writer = new();
        StringBuilder expected = new();
        foreach (long integer in integers)
        {
            writer.Integer(integer);
            writer.BulkString(text);
            expected.Append(
                CultureInfo.InvariantCulture, $":{integer}\r\n${text.Length}\r\n{Encoding.Latin1.GetString(text)}\r\n");
        }

        return Encoding.Latin1.GetString(writer.Written) == expected.ToString();
    }

    [FsCheck.NUnit.Property]
    public bool ADeferredHeader_PrecedesItsElements(byte count, bool isMap)
    {
        using RespWriter deferred = new() { Version = 3 }, known = new() { Version = 3 };
        deferred.Ok();
        known.Ok();
        int place = deferred.BeginDeferred();
        if (isMap)
            known.MapHeader(count);
        else
            known.ArrayHeader(count);
        for (int i = 0; i < count; i++)
        {
            deferred.Integer(i);
            known.Integer(i);
        }

        deferred.EndDeferred(place, isMap ? '%' : '*', count);
        return deferred.Written.SequenceEqual(known.Written);
    }

    [Test]
    public void AMutedWriter_WritesNothing()
    {
        using RespWriter writer = new() { IsMuted = true };
        foreach ((Action<RespWriter> write, _, _) in Examples)
            write(writer);
        writer.EndDeferred(writer.BeginDeferred(), '*', 3);
        Assert.That(writer.Length, Is.Zero);
    }

    /// <summary>Strings just below and above the block size, in arrays with deferred headers.</summary>
    [FsCheck.NUnit.Property(MaxTest = 50)]
    public bool ALongReplyInBlocks_IsTheSameAsInOnePiece(byte[] lengths, byte cut)
    {
        using RespWriter blocks = new() { UsesBlocks = true }, whole = new();
        foreach (RespWriter writer in new[] { blocks, whole })
        {
            int outer = writer.BeginDeferred();
            for (int i = 0; i < lengths.Length; i++)
            {
                int inner = writer.BeginDeferred();
                writer.BulkString(new byte[(lengths[i] % 16) << (i % 16)]);
                writer.Integer(i);
                writer.EndDeferred(inner, '*', 2);
            }

            if (cut % 4 == 0)
                writer.Truncate(writer.Length * cut / 256);
            else
                writer.EndDeferred(outer, '*', lengths.Length);

            writer.Ok();
        }

        return blocks.Length == whole.Length && blocks.Written.SequenceEqual(whole.Written);
    }

    [Test]
    public void ADeferredReply_IsDropped_UntilItIsWrittenAgain()
    {
        using RespWriter writer = new() { UsesBlocks = true, InlineLimit = 1_000_000 };
        writer.BulkString(new byte[900_000]);
        Assert.That(writer.ExceedsInlineLimit, Is.False);
        writer.BulkString(new byte[900_000]);
        writer.Ok();
        Assert.That(writer.ExceedsInlineLimit);
        Assert.That(writer.Length, Is.LessThan(900_000));
        writer.InlineLimit = int.MaxValue;
        Assert.That(Written(writer, 2, w => w.BulkString(new byte[2_000_000])), Has.Length.EqualTo(2_000_012));
    }

    private static string Written(RespWriter writer, int version, Action<RespWriter> write)
    {
        writer.Clear();
        writer.Version = version;
        write(writer);
        return Encoding.Latin1.GetString(writer.Written);
    }
}
