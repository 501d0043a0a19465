using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Types;

namespace Redis.Server.Tests.Engine.Types;

internal sealed class HyperLogLogTests
{
    private const int MaxSparse = 3000;

    [FsCheck.NUnit.Property(MaxTest = 50)]
    public bool SparseAndDense_HoldTheSameRegisters(ushort count, int seed)
    {
        (byte[] bytes, int length) = (new byte[MaxSparse + 100], 0);
        HyperLogLog.Create().CopyTo(bytes, 0);
        length = HyperLogLog.Create().Length;
        byte[] expected = new byte[HyperLogLog.Registers];
        for (int i = 0; i < count % 2000; i++)
        {
            (int register, byte rank) = HllHash.Locate(Encoding.ASCII.GetBytes($"{seed}:{i}"));
            HllSparse.RunStart from = default;
            HllChange change =
                HllSparse.Raise(bytes, HyperLogLog.HeaderLength, ref length, register, rank, MaxSparse, ref from);
            if (change == HllChange.NeedsDense)
                break;
            if ((change == HllChange.Raised) != (rank > expected[register]))
                return false;
            expected[register] = Math.Max(expected[register], rank);
        }

        byte[] dense = HyperLogLog.ToDense(bytes.AsSpan(0, length))!;
        byte[] maxima = new byte[HyperLogLog.Registers];
        HyperLogLog.TryMergeInto(bytes.AsSpan(0, length), maxima);
        HyperLogLog.TryCount(dense, out ulong denseCount);
        HyperLogLog.TryCount(bytes.AsSpan(0, length), out ulong sparseCount);
        return maxima.AsSpan().SequenceEqual(expected)
            && Enumerable.Range(0, HyperLogLog.Registers)
                .All(i => HllDense.Get(dense.AsSpan(HyperLogLog.HeaderLength), i) == expected[i])
            && denseCount == sparseCount && denseCount == HyperLogLog.Count(expected);
    }

    [Test]
    public void TheEstimate_StaysWithinItsError()
    {
        byte[] maxima = new byte[HyperLogLog.Registers];
        for (int i = 1; i <= 300_000; i++)
        {
            (int register, byte rank) = HllHash.Locate(Encoding.ASCII.GetBytes($"element:{i}"));
            maxima[register] = Math.Max(maxima[register], rank);
            if (i % 100_000 == 0)
                Assert.That((double)HyperLogLog.Count(maxima), Is.EqualTo(i).Within(i * 0.0081 * 3));
        }
    }

    [FsCheck.NUnit.Property(MaxTest = 1000)]
    public bool DamagedRegisters_AreRejected(byte[] runs, byte element)
    {
        byte[] value = [.. HyperLogLog.Create().AsSpan(0, HyperLogLog.HeaderLength), .. runs];
        bool isWhole = HllSparse.IsComplete(runs);
        byte[] room = [.. value, 0, 0, 0];
        int length = value.Length;
        HllSparse.RunStart from = default;
        HllSparse.Raise(room, HyperLogLog.HeaderLength, ref length, element * 64, 3, MaxSparse, ref from);
        return HyperLogLog.TryCount(value, out _) == isWhole
            && HyperLogLog.TryMergeInto(value, new byte[HyperLogLog.Registers]) == isWhole
            && (HyperLogLog.ToDense(value) != null) == isWhole;
    }
}
