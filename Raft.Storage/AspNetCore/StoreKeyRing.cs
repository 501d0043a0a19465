using System.Text;
using System.Xml.Linq;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.AspNetCore.DataProtection.Repositories;
using Raft.Storage.Store;

namespace Raft.Storage.AspNetCore;

/// <summary>Keeps the keys and revocations of Data Protection in a table that neither programs nor the page can read.
/// </summary>
/// <remarks>
/// The nodes of a new cluster all wait for the same election, find no key, and generate one each. Data Protection
/// caches the ring for a day, so the first node would refuse the cookies of the later ones. Therefore only the first of
/// those keys is stored. Each node reads the ring again after it has generated a key, and then uses that one.
/// </remarks>
internal sealed class StoreKeyRing(RaftStore store, KeyManagementOptions options) : IXmlRepository
{
    private const string Table = "aspnetcore\0keys";

    private volatile bool _wasEmpty;

    public IReadOnlyCollection<XElement> GetAllElements()
    {
        List<StoreItem> rows = store.ReadAsync(tx => Scan(tx).ToList()).GetAwaiter().GetResult();
        _wasEmpty = rows.Count == 0;
        return rows.ConvertAll(row => XElement.Parse(Encoding.UTF8.GetString(row.Value!)));
    }

    public void StoreElement(XElement element, string friendlyName)
    {
        ArgumentNullException.ThrowIfNull(element);
        string id = Guid.CreateVersion7().ToString();
        byte[] xml = Encoding.UTF8.GetBytes(element.ToString(SaveOptions.DisableFormatting));
        bool isFirstKey = _wasEmpty && options.AutoGenerateKeys && element.Name == "key";
        store.RunAsync(Add).GetAwaiter().GetResult();
        _wasEmpty = false;

        void Add(RaftTransaction tx)
        {
            if (!isFirstKey || !Scan(tx).Any())
                tx.Write(Table, id, xml, expiresAfter: null);
        }
    }

    private static IEnumerable<StoreItem> Scan(RaftTransaction tx) =>
        tx.ScanItems(new KeyRange(Table), descending: false);
}
