using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using NUnit.Framework;
using NUnit.Framework.Interfaces;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// On Windows, .NET adds the issuers of a TLS certificate to the system's intermediate authorities. This removes those
/// that the tests have made, after the last test of an assembly.
/// </summary>
[AttributeUsage(AttributeTargets.Assembly)]
internal sealed class CleanCertificateStoresAttribute : TestActionAttribute
{
    public override ActionTargets Targets => ActionTargets.Suite;

    public override void AfterTest(ITest test)
    {
        if (!OperatingSystem.IsWindows())
            return;

        Clean(StoreLocation.LocalMachine);
        Clean(StoreLocation.CurrentUser);
    }

    private static void Clean(StoreLocation location)
    {
        using X509Store store = new(StoreName.CertificateAuthority, location);
        try
        {
            store.Open(OpenFlags.ReadWrite);
        }
        catch (CryptographicException)
        {
            return; // this user could not have added any either
        }

        store.RemoveRange([.. store.Certificates.Where(TestCertificates.HasOwnKey)]);
    }
}
